"""The `seapost` command-line interface."""
