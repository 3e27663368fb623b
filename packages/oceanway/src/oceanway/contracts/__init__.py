"""Contracts between services: events, records, work items, receipts, read APIs and routing."""
