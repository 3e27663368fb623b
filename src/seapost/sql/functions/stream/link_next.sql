-- Purpose: links the oldest ready manifest: each wanted event that is not accounted for gets a position in the order of
-- release, whether or not it has arrived. A manifest of events that were republished for another subscriber lists
-- nothing. The other kinds are recorded as skipped. Returns false if no manifest is ready.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_link_next(
    p_subscription seapost.stream_subscription, p_first uuid, p_horizon uuid, p_names text[], p_ignored text[],
    p_ordered text[]
)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_stream constant text := p_subscription.stream;
    v_link seapost.stream_link;
    v_for text;
    v_is_own boolean;
    v_is_first boolean;
    v_needs_order boolean;
begin
    select l.* into v_link from seapost.stream_link as l where l.stream = v_stream and l.state = 'ready'
    order by l.recorded_at limit 1;
    if not found then
        return false;
    end if;
    v_for := v_link.document ->> 'for';
    v_is_own := v_for is null or v_for = any (seapost.stream_addressees(p_subscription));
    v_is_first := v_link.document @> '{"replayed": false}';  -- in the query, each event would decompress the document
    with listed as (
        insert into seapost.stream_event as e (
            event_id, place, listed_at, noticed_at, stream, kind, key_hash, chain_id, is_first)
        select n.event_id, nextval('seapost.place_seq'), v_link.recorded_at, v_link.noticed_at, v_stream, n.kind,
            n.key_hash, v_link.chain_id, v_is_first
        from (select distinct on (1) (u.entry ->> 0)::uuid, concat(u.entry ->> 1, ' ', u.entry ->> 2), u.entry ->> 3
              from jsonb_array_elements(v_link.document -> 'events') as u (entry)
              where v_is_own
              order by 1) as n (event_id, kind, key_hash)
        where n.event_id >= p_first and seapost.stream_is_wanted(n.kind, p_names, p_ignored)
          and not seapost.outbox_is_known(n.event_id)
          and (v_for is distinct from '*' or seapost.stream_is_welcome(v_stream, n.event_id, p_horizon))
          and not exists (
              select from seapost.stream_rejection as r where r.event_id = n.event_id and r.stream = v_stream offset 0)
        on conflict (event_id, stream) do update  -- the first listing decides the order
        set place = coalesce(e.place, excluded.place), listed_at = excluded.listed_at, key_hash = excluded.key_hash,
            chain_id = excluded.chain_id, is_first = excluded.is_first
        where (e.listed_at is null or e.place is null) and e.held_place is null
        returning e.kind)
    select bool_or(i.kind = any (p_ordered)) into v_needs_order from listed as i;
    perform seapost.stream_pass_over(v_stream, v_link.chain_id, n.kind, v_link.recorded_at, v_link.recorded_at)
    from jsonb_array_elements(v_link.document -> 'events') as u (entry)
    cross join concat(u.entry ->> 1, ' ', u.entry ->> 2) as n (kind)
    where v_is_own
      and not seapost.stream_is_wanted(n.kind, p_names, p_ignored) and (u.entry ->> 0)::uuid >= p_first
    group by n.kind;
    update seapost.stream_source as c set is_unordered = not c.is_unordered
    where c.stream = v_stream and c.chain_id = v_link.chain_id and (v_needs_order or c.is_unordered)
      and c.is_unordered = ((v_link.document ->> 'ordered')::boolean or p_ordered = '{}');
    if v_link.document ? 'id' then  -- not dismissed
        v_link.previous_at := coalesce(v_link.document ->> 'previousAt', '-infinity');
        perform seapost.stream_note_fork(v_link);
    end if;
    update seapost.stream_link as l set state = 'linked', document = null, previous_at = v_link.previous_at,
        branch_at = (v_link.document #>> '{branch,at}')::timestamptz
    where l.manifest_id = v_link.manifest_id and l.stream = v_stream;
    update seapost.stream_link as l set state = 'ready'
    where l.ctid = any (array(select w.ctid from seapost.stream_link as w
                              where w.previous_id = v_link.manifest_id and w.state = 'waiting'))
      and l.stream || '' = v_stream;  -- not indexable: a gap can leave many of the stream's manifests waiting
    return true;
end $$;
