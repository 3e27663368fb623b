-- Purpose: returns the stored receipt of one delivery, for verification. `is_expected` says whether this database
-- should have it: the consumer keeps receipts here, the event is above its horizon, and the projection version is
-- registered and not retired.
-- Locks: none.
-- Errors: none.
create or replace function seapost.inbox_lookup_v1(
    p_consumer text, p_projection_name text, p_projection_version text, p_event_id uuid,
    out receipt_candidate bytea, out committed_at timestamptz, out is_expected boolean
)
returns record
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
    select i.receipt_candidate, i.committed_at,
        exists (select from seapost.inbox_receipt as o where o.consumer = k.consumer offset 0)
        and coalesce(k.state <> 'retired', p_projection_name is null)
        and not exists (select from seapost.inbox_horizon as h
                        where h.consumer = p_consumer and h.event_id >= p_event_id)
    from (select coalesce(min(v.receipt_key), p_consumer) as consumer, min(v.state) as state
          from seapost.projection_version as v
          where v.projection_name = p_projection_name and v.projection_version = p_projection_version) as k
    left join lateral (
        select i.* from seapost.inbox_receipts as i
        where i.consumer = k.consumer and i.event_id = p_event_id limit 1) as i on true
$$;
