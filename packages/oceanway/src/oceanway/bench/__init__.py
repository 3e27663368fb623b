"""`oceanway bench`: settlement throughput, latency and database cost per run."""
