"""The table of workloads: real workers on sleeping jobs, against an ideal queue."""
