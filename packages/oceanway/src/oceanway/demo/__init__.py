"""`oceanway demo`: a simulated day of runs with fault injection and a final audit."""
