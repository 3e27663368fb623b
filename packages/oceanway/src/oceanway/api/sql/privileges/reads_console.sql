-- Purpose: the console shows calls, price books and imports with the auditor's login. Runs after grants.sql.
grant execute on function api.run_read_v2, api.run_list_v1, api.run_totals_v1, api.import_list_v2 to oceanway_auditor;
