-- Purpose: the current privileges of all roles. Runtime roles have EXECUTE on functions and SELECT on views, and no
--   privilege on any table; PUBLIC has none. Run after every change of functions or views.
revoke all on schema orbit from public;
revoke all on all tables in schema orbit from public, orbit_server, orbit_operator, orbit_auditor;
revoke all on all sequences in schema orbit from public, orbit_server, orbit_operator, orbit_auditor;
revoke all on all functions in schema orbit from public, orbit_server, orbit_operator, orbit_auditor;
grant usage on schema orbit to orbit_server, orbit_operator, orbit_auditor;
grant select on orbit.schema_migrations, orbit.schema_versions to orbit_server, orbit_operator, orbit_auditor;
grant execute on function orbit.stream_head to orbit_operator, orbit_auditor;  -- called with the view reader's rights
grant select on orbit.event_streams to orbit_operator, orbit_auditor;
grant execute on function
    orbit.history_journal_v1, orbit.history_subscriptions_v2, orbit.history_audit_v1, orbit.history_tasks_v1
    to orbit_operator, orbit_auditor;  -- `orbit events export`
grant execute on function orbit.access_check_v1 to orbit_server;

grant execute on function
    orbit.access_bootstrap_v3, orbit.credential_issue_v3, orbit.credential_rotate_v1, orbit.credential_revoke_v1,
    orbit.queue_create_v2, orbit.quota_set_v1
    to orbit_operator;
grant execute on function orbit.readiness_v1 to orbit_server, orbit_operator;
grant select on orbit.subscription_status, orbit.stream_status
    to orbit_operator, orbit_auditor;  -- `orbit events status`
grant execute on function
    orbit.status_deliveries_v1, orbit.status_queues_v1, orbit.status_subscriptions_v1, orbit.status_task_v2,
    orbit.status_tasks_v2, orbit.status_has_application_v1
    to orbit_operator, orbit_auditor;  -- `orbit console`
grant execute on function orbit.subscription_next_v1 to orbit_server, orbit_operator, orbit_auditor;

grant execute on function
    orbit.subscription_create_v2, orbit.subscription_get_v1, orbit.subscription_list_v1, orbit.subscription_pause_v1,
    orbit.subscription_resume_v1, orbit.subscription_hello_v2, orbit.delivery_list_v1, orbit.delivery_get_v1,
    orbit.delivery_retry_v1, orbit.delivery_claim_v1, orbit.delivery_acknowledge_v1, orbit.delivery_waiting_v1,
    orbit.delivery_probe_v1, orbit.subscription_denied_v1, orbit.subscription_follow_v1
    to orbit_server;

grant execute on function
    orbit.task_submit_v2, orbit.task_get_v1, orbit.task_claim_v2, orbit.task_cancel_v1, orbit.task_resolve_v1,
    orbit.attempt_heartbeat_v2, orbit.attempt_confirm_v3, orbit.attempt_expired_v1, orbit.attempt_recover_v1,
    orbit.journal_fence_v1, orbit.task_rerun_v2, orbit.task_applications_v1
    to orbit_server;
grant execute on function orbit.attempt_expired_v1, orbit.attempt_recover_v1, orbit.task_applications_v1
    to orbit_operator;  -- `orbit tasks recover`

grant execute on function
    orbit.task_list_v1, orbit.task_details_v1, orbit.subscription_close_v1, orbit.subscription_rebind_v1,
    orbit.metrics_v2
    to orbit_server;

grant execute on function
    orbit.admin_advance_watermark_v1, orbit.admin_cancel_task_v1, orbit.admin_close_subscription_v1,
    orbit.admin_get_task_v1, orbit.admin_list_applications_v1, orbit.admin_list_credentials_v1,
    orbit.admin_list_queues_v1, orbit.admin_list_subscriptions_v1, orbit.admin_list_tasks_v1,
    orbit.admin_purge_journal_v1, orbit.admin_rebind_subscription_v1, orbit.admin_resolve_task_v1,
    orbit.admin_rotate_and_rebind_v1, orbit.admin_set_enabled_v1, orbit.admin_set_retention_v1,
    orbit.admin_update_queue_v3, orbit.admin_rerun_task_v2, orbit.admin_preview_results_v1,
    orbit.admin_retry_deliveries_v1, orbit.admin_preview_inputs_v1, orbit.admin_start_turns_v1,
    orbit.admin_state_reach_v1, orbit.admin_left_out_tasks_v1, orbit.admin_answer_v1, orbit.admin_failures_v1
    to orbit_operator;

-- The server applies the retention policy, but only an operator can change it.
grant execute on function
    orbit.retention_advance_v1, orbit.retention_audit_due_v1, orbit.retention_audit_exported_v1,
    orbit.retention_credentials_v1, orbit.retention_deliveries_v1, orbit.retention_idempotency_v1,
    orbit.retention_journal_v1, orbit.retention_namespaces_v1, orbit.retention_policy_v1,
    orbit.retention_subscriptions_v1, orbit.retention_tasks_v1
    to orbit_server, orbit_operator;
