-- Purpose: only the maintenance role seals runs, purges windows and expires IDs. Runs after grants.sql.
grant usage on schema api to seapost_keeper;
revoke execute on function api.run_seal_v1, api.window_export_v1, api.window_purge_v1, api.window_expire_ids_v1
    from oceanway_billing_service;
grant execute on function api.run_seal_v1, api.window_export_v1, api.window_purge_v1, api.window_expire_ids_v1
    to seapost_keeper;
