"""`orbit bench`: confirmation and delivery benchmarks on a temporary database."""
