-- Purpose: returns the horizon of each consumer with receipts here, and with a null `consumer` that of the purged
-- events. Rows older than `expiry` are due (none if `p_days` is null), unless there is an `exemption`: legal_hold or
-- projection (RET-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_horizons_v1(p_days int)
returns table (consumer text, event_id uuid, expiry timestamptz, exemption text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select c.consumer,
        case when c.consumer is null then (select h.event_id from seapost.outbox_horizon as h)
            else (select h.event_id from seapost.inbox_horizon as h where h.consumer = c.consumer) end,
        case when p_days is not null
            then greatest(date_trunc('day', seapost.clock_now(), 'UTC') - p_days * interval '24 hours', 'epoch') end,
        case when exists (select from seapost.projection_version as v where coalesce(v.receipt_key = c.consumer, true))
            then 'projection'
            when exists (select from seapost.retention_holds_active(seapost.clock_now())) then 'legal_hold' end
    from (select seapost.retention_consumers_v1() union select h.consumer from seapost.inbox_horizon as h union
          select null) as c (consumer)
    order by c.consumer nulls first
$$;
