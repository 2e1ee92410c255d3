"""The orders with which fault kinds tell a backend to affect single requests, messages and files."""
