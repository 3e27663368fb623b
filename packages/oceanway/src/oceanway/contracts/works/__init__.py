"""Background work items and the outcomes of their attempts."""
