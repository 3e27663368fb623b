"""The `oceanway` command-line program."""
