"""Operator commands that charge or waive an outstanding late charge."""
