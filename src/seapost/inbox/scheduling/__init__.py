"""Decides which events share a transaction, runs the transactions concurrently, and answers requests in time."""
