"""`seapost dispatch --processes`: a supervisor and its dispatcher processes."""
