"""Operation histories and the checker that verifies them against the delivery guarantees."""
