"""Database access: one Python wrapper for each SQL function in the `orbit` schema."""
