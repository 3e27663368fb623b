-- Purpose: applies billing's own command to charge an exposure. Unlike an operator's, it never overdraws the account.
-- Locks: as late_command_commit_v1.
-- Errors: as late_command_commit_v1; OW003 the command is a waiver; OW008 the balance does not cover the charge.
create or replace function billing.late_command_collect_v1(p_result bytea, p_exposure bytea, p_envelopes bytea[])
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_fact constant jsonb := convert_from(p_result, 'UTF8')::jsonb;
begin
    if v_fact ->> 'action' is distinct from 'charge' then
        raise exception using errcode = 'OW003', message = 'action: must be charge';
    end if;
    perform billing.late_command_commit_v1(p_result, p_exposure, p_envelopes);
    if (select a.available < 0 from billing.account as a where a.billing_account_id = v_fact ->> 'billingAccountId')
    then
        raise exception using errcode = 'OW008', message = 'the account balance does not cover the exposure';
    end if;
end $$;
