"""The `orbit` command-line program."""
