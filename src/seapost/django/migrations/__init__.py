"""Django migrations. `pre_migrate` upgrades the schema, so a release that changes SQL adds an empty one."""
