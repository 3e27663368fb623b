"""Imports events from an application's existing outbox table."""
