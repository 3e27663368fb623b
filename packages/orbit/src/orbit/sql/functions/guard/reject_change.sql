-- Purpose: keeps facts immutable (SRC-22, SRC-23, AUD-08). Only a retention transaction may delete, and never a
--   retained result, an open subscription, or an unacknowledged delivery of one (P6-04). The exception is a
--   foreign result that waits for a subscription when it is limited (AUT-17).
-- Locks: none.
-- Errors: 23001.
create or replace function orbit.guard_reject_change()
returns trigger
language plpgsql
as $$
declare
    v_allowed boolean := tg_op = 'DELETE' and current_setting('orbit.retention', true) = 'on';
begin
    if v_allowed and tg_table_name = 'result_events' then
        v_allowed := old.sequence < (
            select l.retained_from_sequence from orbit.event_stream_locks as l where l.namespace_id = old.namespace_id);
    elsif v_allowed and tg_table_name = 'event_deliveries' then
        v_allowed := old.state = 'ACKED' or (
            select s.closed_at is not null from orbit.event_subscriptions as s
            where s.subscription_id = old.subscription_id);
    elsif v_allowed and tg_table_name = 'event_subscriptions' then
        v_allowed := old.closed_at is not null;
    elsif tg_op = 'DELETE' and tg_table_name = 'event_deliveries' then
        v_allowed := old.state <> 'ACKED' and orbit.delivery_is_foreign(old.subscription_id, old.event_id);
    end if;
    if v_allowed then
        return old;
    end if;
    raise exception using errcode = '23001', message = format('orbit: rows of %s are immutable', tg_table_name);
end $$;
