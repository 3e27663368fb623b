-- Purpose: in a producer's database, returns the envelopes of those of these events that have not been purged or
-- cancelled. They cannot be cancelled afterwards. A read-only database cannot record that; a proof then reports an
-- event that was cancelled as lost (DLY-02).
-- Locks: the cancellation rows of the events that could still be cancelled.
-- Errors: SP013 invalid argument.
create or replace function seapost.completeness_envelopes_v1(p_event_ids uuid[])
returns table (event_id uuid, envelope bytea)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
begin
    if (cardinality(p_event_ids) <= 10000) is not true then
        raise exception using errcode = 'SP013', message = 'p_event_ids must have at most 10000 items';
    end if;
    if current_setting('transaction_read_only') = 'off' then
        insert into seapost.cancellation as c (event_id, is_fetched)
        select distinct u.id, true from unnest(p_event_ids) as u (id)
        where seapost.outbox_cancel_state(u.id) = 'waiting' order by 1
        on conflict on constraint cancellation_pkey do update set is_fetched = true where c.cancelled_at is null;
    end if;
    return query
    select e.event_id, e.envelope from seapost.event as e where e.event_id = any (p_event_ids)
      and not exists (select from seapost.cancelled_events as c where c.event_id = e.event_id offset 0);
end $$;
