"""Writes `surface/` and `stored/` by running the released code; the tests never import it."""
