"""The steps of a deployment: migrating the schema, applying routes and checking privileges."""
