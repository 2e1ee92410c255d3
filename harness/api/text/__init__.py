"""The text that users read and write: quantities, dates, versions, secrets and other products' names."""
