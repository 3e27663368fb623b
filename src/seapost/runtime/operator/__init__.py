"""The operator client, `Operator`, and the queries behind it."""
