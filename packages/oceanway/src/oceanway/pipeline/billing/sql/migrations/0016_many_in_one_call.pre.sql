-- Purpose: events and works of billing are written many in one call; the functions that took one at a time go.
drop function if exists billing.finalization_commit_v1(bytea, bytea, bytea, bytea, bigint, bytea[], jsonb);
drop function if exists billing.finalization_work_finish_v1(bytea, bigint, bigint);
drop function if exists billing.coordinator_closure_v1(bigint, bytea, bytea, bytea, jsonb);
drop function if exists billing.settlement_hold_v1(text[], text[]);
drop function if exists billing.settlement_lock_v1(text, text);
drop function if exists billing.settlement_advance_v1(jsonb, bigint, text, bigint, bytea, bytea, bytea);
