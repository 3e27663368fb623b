"""The consumer side: runs handlers, commits their changes together with a receipt, and looks up receipts."""
