"""The dispatcher: claims deliveries, calls consumers and verifies their receipts."""
