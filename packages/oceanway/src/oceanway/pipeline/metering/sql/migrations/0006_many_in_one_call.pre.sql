-- Purpose: events and works of metering are written many in one call; the functions that took one at a time go.
drop function if exists metering.eligibility_apply_v1(bigint, bytea, bytea[], bytea[], bytea[], bytea[], bytea, bytea);
drop function if exists metering.work_wait_v1(bigint, bytea, bytea);
drop function if exists metering.input_lock_v1(bytea, bytea);
drop function if exists metering.input_advance_v1(bytea, bytea, bytea, bytea, bigint);
drop function if exists metering.input_observe(bytea, text);
