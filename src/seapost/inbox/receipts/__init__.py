"""Builds the receipts of handled events, and looks them up."""
