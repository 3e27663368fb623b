"""The operator command that resolves a reconciliation case."""
