"""`seapost demo`: orders become invoices while processes are killed."""
