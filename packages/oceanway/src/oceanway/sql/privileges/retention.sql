-- Purpose: the maintenance role archives and purges settled runs. Runs after grants.sql.
grant usage on schema THIS_SCHEMA to seapost_keeper;
grant execute on function
    THIS_SCHEMA.retention_in_use_v1, THIS_SCHEMA.retention_export_v1, THIS_SCHEMA.retention_purge_v1
    to seapost_keeper;
