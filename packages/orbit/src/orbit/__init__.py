"""Orbit: a task queue on PostgreSQL with durable subscriptions to task results."""
