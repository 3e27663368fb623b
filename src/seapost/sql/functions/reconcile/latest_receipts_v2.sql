-- Purpose: returns the receipts that a restored consumer would lack: the latest one of a first attempt and, if it is
-- newer, the latest one of a repeated delivery. Receipts of a consumer or projection version that is no longer routed
-- are left out.
-- Locks: none.
-- Errors: none.
create or replace function seapost.reconcile_latest_receipts_v2(p_destination text)
returns table (
    member_id int, event_id uuid, event_digest bytea, receipt_ref text, receipt_digest bytea, is_repeat boolean,
    acknowledged_at timestamptz, read_at timestamptz, is_ordered boolean, is_lost boolean
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
set jit = off
as $$
begin
    return query
    with first_attempt as materialized (
        select r.* from seapost.latest_receipt as r where r.destination = p_destination and not r.is_repeat
        order by r.acknowledged_at desc, r.event_id desc limit 1)
    select l.member_id, l.event_id, l.event_digest, l.receipt_ref, l.receipt_digest, l.is_repeat, l.acknowledged_at,
        seapost.clock_now(), coalesce(s.ordered, false), s.receipts_lost_at is not null
    from (table first_attempt
          union all
          (select r.* from seapost.latest_receipt as r
           where r.destination = p_destination and r.is_repeat
             and r.acknowledged_at >= coalesce((select f.acknowledged_at from first_attempt as f), '-infinity')
           order by r.acknowledged_at desc, r.event_id desc limit 1)) as l
    join seapost.delivery_set_member as m on m.member_id = l.member_id
    left join seapost.destination_setting as s on s.destination = p_destination
    where exists (
        select from seapost.delivery_set_member as a
        where a.definition_id = (
            select v.definition_id from seapost.delivery_set_version as v where v.status = 'active')
          and a.destination = p_destination and a.consumer_name = m.consumer_name
          and (a.projection_name, a.projection_version) is not distinct from (m.projection_name, m.projection_version))
    order by l.is_repeat;
end $$;
