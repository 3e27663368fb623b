"""The parts of the operator client."""
