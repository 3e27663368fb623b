-- Purpose: privileges on the settlement functions. Runs after grants.sql, which revokes everything first.
grant execute on function
    billing.catch_up_claim_v1, billing.catch_up_finish_v1, billing.catch_up_block_v1,
    billing.catch_up_retry_v2, billing.transition_commit_v1, billing.exposure_covered_v1,
    billing.late_command_collect_v1
    to oceanway_billing_service;

grant execute on function
    billing.settlement_lock_v1, billing.settlement_advance_v1
    to oceanway_billing_consumer;

-- Commands run in billing's server or in the application process that calls billing.
grant execute on function billing.late_command_read_v1, billing.late_command_commit_v1
    to oceanway_billing_service, oceanway_billing_consumer;

grant execute on function billing.exposure_chain_read_v1 to oceanway_billing_reader;

grant execute on function billing.retention_due_v1 to seapost_keeper;

-- The settlement_chain view runs with the auditor's privileges (ORD-08).
grant execute on function billing.settlement_quint to oceanway_auditor;
