-- Purpose: counts what this database's subscriptions owe a projection version: events of its types that are listed or
-- held, those that the outbox refused, and missing manifests, which may list any type. During a cutover only overdue
-- ones count, because the others arrive after its snapshot like any new event.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_streams(p_name text, p_version text, p_kinds text[])
returns table (overdue bigint, under_way bigint)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select count(*) filter (where o.is_overdue),
        count(*) filter (where not o.is_overdue and seapost.completeness_candidate(p_name, p_version) is null)
    from (
        select e.event_id, e.noticed_at <= s.checked_at - s.grace
        from seapost.stream_event as e join seapost.stream_subscription as s on s.stream = e.stream
        where e.kind = any (p_kinds)
        union all
        select null, l.noticed_at <= s.checked_at - s.grace
        from seapost.stream_link as l join seapost.stream_subscription as s on s.stream = l.stream
        where l.state <> 'linked'
        union all
        select r.event_id, true
        from seapost.stream_rejection as r
        cross join lateral (select seapost.completeness_document(r.body) as document offset 0) as d
        where r.reason in ('expired', 'refused')
          and concat(d.document ->> 'eventType', ' ', d.document ->> 'eventSchemaVersion') = any (p_kinds)
          and not exists (select from seapost.source_events as s where s.event_id = r.event_id)
    ) as o (event_id, is_overdue)
    where not exists (select from seapost.projection_waiver as w
                      where w.event_id = o.event_id and w.projection_name = p_name and w.projection_version = p_version)
$$;
