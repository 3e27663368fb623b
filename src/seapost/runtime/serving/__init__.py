"""Serves HTTP: the receiver of deliveries, health checks and metrics, and the rules for web processes."""
