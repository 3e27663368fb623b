-- Purpose: restores the cancellations of restored events, and retires their deliveries again.
-- Locks: the rows inserted.
-- Errors: none.
create or replace function seapost.archive_restore_cancellations(p_event_ids uuid[], p_facts text[])
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    with cancelled as (
        insert into seapost.cancellation (event_id, cancelled_at, replaced_by)
        select u.event_id, c."cancelledAt", c."replacedBy" from unnest(p_event_ids, p_facts) as u (event_id, facts)
        cross join lateral jsonb_to_record(u.facts::jsonb -> 'cancellation')
            as c ("cancelledAt" timestamptz, "replacedBy" uuid)
        where c."cancelledAt" is not null
        returning event_id, cancelled_at)
    insert into seapost.delivery_generation (event_id, destination, generation, created_at, finished_at, outcome)
    select c.event_id, d.destination, 2, c.cancelled_at, c.cancelled_at, 'retired'
    from cancelled as c join seapost.delivery as d on d.event_id = c.event_id
    on conflict do nothing
$$;
