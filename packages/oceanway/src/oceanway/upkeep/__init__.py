"""Checks and repairs that span services: stuck runs, abandoned runs and receipts."""
