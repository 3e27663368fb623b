"""PostgreSQL access: connection pools, migrations, LISTEN, the embedded server and SQLSTATE mapping."""
