-- Purpose: the position of each of these stored events for each of its ordered destinations, as a row of stream_key. A
-- projection has none, because it waits for the revisions that it lacks.
-- Locks: the advisory lock "destination", shared, so that a paused destination stays paused until commit.
-- Errors: none.
create or replace function seapost.stream_positions(p_stream text, p_event_ids uuid[], p_withheld text[])
returns setof seapost.stream_key
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return query
    with routes as materialized (
        select m.event_type || ' ' || m.schema_version as kind, m.consumer_name,
            (seapost.destination_read_setting(m.destination)).paused_at
        from seapost.delivery_set_version as v
        join seapost.delivery_set_member as m on m.definition_id = v.definition_id
        join seapost.destination_setting as s on s.destination = m.destination
        where v.status = 'active' and m.mandatory and s.ordered and m.projection_name is null
          and m.destination <> all (p_withheld))
    select e.event_id, (e.document #>> '{aggregate,revision}')::bigint, 0::bigint, r.paused_at, e.listed_at, e.chain_id,
        left(encode(sha256(convert_to(k.order_key, 'UTF8')), 'hex'), 16) collate "C",
        (e.document ->> 'producer') collate "C", r.consumer_name, k.order_key collate "C", e.event_id
    from (select e.event_id, e.kind, e.listed_at, e.chain_id, seapost.completeness_document(e.envelope) as document
          from seapost.stream_event as e
          where e.event_id = any (p_event_ids) and e.stream || '' = p_stream offset 0) as e
    join routes as r on r.kind = e.kind
    cross join lateral (
        select (e.document #>> '{aggregate,kind}') || '/' || (e.document #>> '{aggregate,id}')) as k (order_key)
    where k.order_key is not null and e.document ? 'producer';
end $$;
