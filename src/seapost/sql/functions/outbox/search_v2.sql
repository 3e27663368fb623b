-- Purpose: examines the newest `p_scan` events with `p_low` <= ID < `p_before`, and returns up to `p_limit` that match
-- all given filters, newest first. `examined_to` is the last ID of that window, or null if the range ends in it.
-- `p_key` is an aggregate ID or kind/ID, and `p_type` is a type or a task. `p_acknowledged_by` is a destination. Only
-- the primary key is used, so appends maintain no index for searching. `p_narrowing` is as in task_may_match.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.outbox_search_v2(
    p_low uuid, p_before uuid, p_key text, p_type text, p_correlation_id text, p_acknowledged_by text,
    p_acknowledged_since timestamptz, p_scan int, p_limit int, p_narrowing jsonb,
    out event_ids uuid[], out examined_to uuid
)
returns record
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set plan_cache_mode = force_custom_plan
set jit = off
as $$
declare
    v_names constant jsonb := to_jsonb(array[p_type]);
    v_member constant bytea := convert_to('"correlationId":' || to_json(p_correlation_id)::text, 'UTF8');
begin
    if (p_scan between 1 and 100000 and p_limit between 1 and 10000) is not true
       or p_low is null or p_before is null then
        raise exception using errcode = 'SP013',
            message = 'p_scan must be 1 to 100000, p_limit 1 to 10000, and p_low and p_before not null';
    end if;
    select e.event_id into examined_to from seapost.event as e
    where e.event_id >= p_low and e.event_id < p_before order by e.event_id desc offset p_scan - 1 limit 1;
    event_ids := array(
        select e.event_id from seapost.event as e
        where e.event_id >= coalesce(examined_to, p_low) and e.event_id < p_before
          and (p_key is null or e.aggregate_id = p_key
               or e.aggregate_id = substring(p_key from '/(.*)') and e.aggregate_kind = split_part(p_key, '/', 1))
          and (p_type is null or seapost.outbox_is_named(v_names, e.event_type, e.aggregate_kind))
          and (p_narrowing is null or seapost.task_may_match(p_narrowing, e.event_type, e.aggregate_kind, e.envelope))
          -- In canonical order the envelope's own correlationId comes first, within 2,048 bytes, so large payloads are
          -- not read.
          and (v_member is null or v_member = substring(
              e.envelope from position('"correlationId":'::bytea in substring(e.envelope for 2048))
              for length(v_member)))
          and (p_acknowledged_by is null and p_acknowledged_since is null or exists (
              select from seapost.delivery_acknowledgement as a
              where a.event_id = e.event_id and a.destination = coalesce(p_acknowledged_by, a.destination)
                and a.acknowledged_at >= coalesce(p_acknowledged_since, '-infinity') offset 0))
        order by e.event_id desc limit p_limit);
end $$;
