-- Purpose: all privileges of the schema. Runtime roles get EXECUTE on functions, the auditor gets SELECT, and PUBLIC
--   gets nothing. Runs after every change of functions or views.
revoke all on schema operations from public;
revoke all on all tables in schema operations from public, oceanway_operations_service, oceanway_operations_consumer,
    oceanway_operations_reader, oceanway_auditor;
revoke all on all sequences in schema operations from public, oceanway_operations_service, oceanway_operations_consumer,
    oceanway_operations_reader, oceanway_auditor;
revoke all on all functions in schema operations from public, oceanway_operations_service, oceanway_operations_consumer,
    oceanway_operations_reader, oceanway_auditor, seapost_operator, seapost_verifier, seapost_auditor;
grant usage on schema operations to oceanway_operations_service, oceanway_operations_consumer,
    oceanway_operations_reader, oceanway_auditor;
grant select on operations.schema_versions to oceanway_operations_service, oceanway_operations_consumer,
    oceanway_operations_reader, oceanway_auditor;

grant execute on function
    operations.run_created_v1, operations.run_wallet_reserved_v1, operations.finalization_committed_v1,
    operations.settlement_advance_v1, operations.late_requested_v1, operations.late_resolved_v1,
    operations.case_known_v1, operations.case_request_v1, operations.case_resolution_v1
    to oceanway_operations_consumer;
grant execute on function operations.query_read_result_v1 to oceanway_operations_consumer;

grant execute on function operations.identity_reserve_v1, operations.identity_read_v1 to oceanway_operations_reader;

grant execute on function
    operations.decision_record_v1, operations.decision_read_v1, operations.decision_issue_grant_v1,
    operations.query_find_v1, operations.query_operation_v1, operations.query_case_v1, operations.query_late_case_v1,
    operations.query_pseudonym_key_v1
    to oceanway_operations_service;

grant execute on function operations.view_current_v1 to oceanway_operations_service, oceanway_auditor;
grant usage on schema operations to seapost_operator, seapost_verifier, seapost_auditor;  -- proofs and cutover
grant execute on function operations.view_sense_v1 to seapost_operator, seapost_verifier, seapost_auditor;

grant execute on function operations.query_find_v1, operations.query_operation_v1 to oceanway_auditor;  -- the console
grant select on all tables in schema operations to oceanway_auditor;
revoke all on operations.pseudonym_key from oceanway_auditor;
