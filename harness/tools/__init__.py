"""The optional products that are built on the harness. The core does not import them."""
