"""Stores Celery's tasks, and runs or relays them."""
