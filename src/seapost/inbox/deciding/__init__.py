"""An inbox whose handlers build their own receipts, to record what they decided."""
