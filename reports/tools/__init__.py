"""The reports of the optional products in `harness.tools`."""
