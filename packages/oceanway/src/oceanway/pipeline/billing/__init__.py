"""The billing service: reservations, finalization and late corrections."""
