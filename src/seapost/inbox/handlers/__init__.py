"""A registered handler: its signature, how it is called, and the metadata that it gets."""
