"""Installation of schemas, roles and routing in the five databases."""
