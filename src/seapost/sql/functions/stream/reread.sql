-- Purpose: reads a linked manifest again for the kinds that were skipped at its time and are wanted now. Their events
-- are awaited, and get their positions from the manifests of the republication. A chain has no manifest between
-- this one and its predecessor, so all of that time is accounted for.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_reread(
    p_subscription seapost.stream_subscription, p_document jsonb, p_first uuid, p_names text[], p_ignored text[]
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_stream constant text := p_subscription.stream;
    v_chain constant uuid := p_document ->> 'chain';
    v_at constant timestamptz := p_document ->> 'at';
    v_after constant timestamptz := coalesce(p_document ->> 'previousAt', '-infinity');
    v_names constant text[] := seapost.stream_addressees(p_subscription);
    v_period tstzmultirange;
    v_kinds text[];
begin
    if (v_after < v_at) is not true or p_document ->> 'resentFor' <> all (v_names) or exists (
        select from seapost.stream_link as l
        where l.manifest_id = (p_document ->> 'id')::uuid and l.stream || '' = v_stream and l.state <> 'linked') then
        return;
    end if;
    v_period := tstzmultirange(tstzrange(v_after, v_at, '(]'));
    with covered as (
        update seapost.stream_skip as s set periods = s.periods - v_period
        where s.chain_id = v_chain and s.stream = v_stream and s.periods && v_period
          and seapost.stream_is_wanted(s.kind, p_names, p_ignored)
        returning s.kind)
    select array_agg(c.kind) into v_kinds from covered as c;
    if v_kinds is null then
        return;
    end if;
    delete from seapost.stream_skip as s where s.chain_id = v_chain and s.stream = v_stream and isempty(s.periods);
    insert into seapost.stream_event (event_id, listed_at, noticed_at, stream, kind)
    select n.event_id, v_at, seapost.clock_now(), v_stream, n.kind
    from jsonb_array_elements(p_document -> 'events') as u (entry)
    cross join lateral (select (u.entry ->> 0)::uuid, concat(u.entry ->> 1, ' ', u.entry ->> 2)) as n (event_id, kind)
    where coalesce(p_document ->> 'for', '*') = any (v_names)
      and n.kind = any (v_kinds) and n.event_id >= p_first and not seapost.outbox_is_known(n.event_id)
      and not exists (select from seapost.stream_mark as m
                      where m.event_id = n.event_id and m.stream = v_stream and m.mark = 'skipped')
      and not exists (select from seapost.stream_rejection as r where r.event_id = n.event_id and r.stream = v_stream)
    on conflict do nothing;
end $$;
