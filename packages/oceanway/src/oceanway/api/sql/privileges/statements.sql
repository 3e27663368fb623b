-- Purpose: the auditor reads statements, credit and alerts. Runs after grants.sql.
grant select on api.period, api.statement, api.credit, api.credit_use, api.balance_alert to oceanway_auditor;
grant execute on function
    api.account_read_v2, api.account_list_v1, api.account_entries_v1, api.account_statement_v2,
    api.period_list_v1, api.period_statement_v1
    to oceanway_auditor;
