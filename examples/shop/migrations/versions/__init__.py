"""Revisions of the orders database."""
