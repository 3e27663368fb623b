-- Purpose: the auditor and the console read spending limits. Runs after grants.sql.
grant select on api.spending_limit, api.limit_total to oceanway_auditor;
grant execute on function api.limit_list_v1 to oceanway_auditor;
