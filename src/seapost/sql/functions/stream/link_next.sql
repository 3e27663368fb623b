-- Purpose: links the oldest ready manifest: each wanted event that is not accounted for gets a place in the order of
-- release, whether or not it has arrived. Returns false if no manifest is ready.
-- Locks: the caller holds the subscription's row.
-- Errors: none.
create or replace function seapost.stream_link_next(
    p_stream text, p_first uuid, p_names text[], p_ignored text[], p_ordered text[]
)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_link seapost.stream_link;
    v_needs_order boolean;
begin
    select l.* into v_link from seapost.stream_link as l where l.stream = p_stream and l.state = 'ready'
    order by l.recorded_at limit 1;
    if not found then
        return false;
    end if;
    with listed as (
        insert into seapost.stream_event as e (event_id, place, listed_at, noticed_at, stream, kind, key_hash)
        select n.event_id, nextval('seapost.place_seq'), v_link.recorded_at, v_link.noticed_at, p_stream, n.kind,
            n.key_hash
        from (select distinct on (1) (u.entry ->> 0)::uuid, concat(u.entry ->> 1, ' ', u.entry ->> 2), u.entry ->> 3
              from jsonb_array_elements(v_link.document -> 'events') as u (entry)
              order by 1) as n (event_id, kind, key_hash)
        where n.event_id >= p_first and seapost.stream_is_wanted(n.kind, p_names, p_ignored)
          and not seapost.outbox_is_known(n.event_id)
          and not exists (
              select from seapost.stream_rejection as r where r.event_id = n.event_id and r.stream = p_stream offset 0)
        on conflict (event_id, stream) do update  -- the first listing decides the order
        set place = coalesce(e.place, excluded.place), listed_at = excluded.listed_at, key_hash = excluded.key_hash
        where e.listed_at is null
        returning e.kind)
    select bool_or(i.kind = any (p_ordered)) into v_needs_order from listed as i;
    update seapost.stream_source as c set is_unordered = not c.is_unordered
    where c.stream = p_stream and c.chain_id = v_link.chain_id and (v_needs_order or c.is_unordered)
      and c.is_unordered = ((v_link.document ->> 'ordered')::boolean or p_ordered = '{}');
    update seapost.stream_link as l set state = 'linked', document = null
    where l.manifest_id = v_link.manifest_id and l.stream = p_stream;
    update seapost.stream_link as l set state = 'ready'
    where l.ctid = any (array(select w.ctid from seapost.stream_link as w
                              where w.previous_id = v_link.manifest_id and w.state = 'waiting'))
      and l.stream || '' = p_stream;  -- not indexable: a gap can leave many of the stream's manifests waiting
    return true;
end $$;
