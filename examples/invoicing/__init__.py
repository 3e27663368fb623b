"""Invoices with reminders, monthly statements and webhooks to each customer's own endpoints."""
