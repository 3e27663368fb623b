-- Purpose: appends the event of a claimed alert to billing's outbox.
-- Locks: as seapost.outbox_append_prepared_v1.
-- Errors: OW003 an event of another type; SP003 the webhook is not routed.
create or replace function api.alert_append_v1(p_envelope bytea)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if convert_from(p_envelope, 'UTF8')::jsonb ->> 'eventType' is distinct from 'account.balance.low@1' then
        raise exception using errcode = 'OW003', message = 'an alert needs an event of type account.balance.low@1';
    end if;
    perform seapost.outbox_append_prepared_v1(array[p_envelope]);
end $$;
