"""Django migrations. Later releases upgrade the schema in `pre_migrate` and need no new file here."""
