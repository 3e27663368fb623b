-- Purpose: billing's service role calls the functions and has no rights on tables. The auditor reads usage, not keys.
revoke all on schema api from public;
revoke all on all tables in schema api from public, oceanway_billing_service, oceanway_auditor;
revoke all on all functions in schema api from public, oceanway_auditor;
grant usage on schema api to oceanway_billing_service, oceanway_auditor;
grant select on api.price_book, api.record, api.run, api.call, api.spending_window, api.usage_total to oceanway_auditor;
grant select on api.schema_versions to oceanway_billing_service, oceanway_auditor;
grant execute on all functions in schema api to oceanway_billing_service;
grant execute on function api.account_balances_v1 to oceanway_auditor;
