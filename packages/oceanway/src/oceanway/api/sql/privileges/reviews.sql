-- Purpose: the auditor and the console read the calls in review. Runs after grants.sql.
grant select on api.review to oceanway_auditor;
grant execute on function api.review_list_v1, api.review_select_v1 to oceanway_auditor;
