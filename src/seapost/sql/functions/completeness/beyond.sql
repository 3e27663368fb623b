-- Purpose: the inputs of a proof that concern events outside its source: those that streams owe, unread archives
-- beyond the horizon, and waivers. Empty ones are left out, so that proofs from before these inputs stay current.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_beyond(p_name text, p_version text)
returns jsonb
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    with handled as (
        select array_agg(u.event_type || ' ' || u.schema_version) as kinds from seapost.projection_support as u
        where u.projection_name = p_name and u.projection_version = p_version),
    waivers as (
        select w.* from seapost.projection_waiver as w
        where w.projection_name = p_name and (w.projection_version = p_version or w.kind = 'legacy_rows')
          and (w.event_id is null or w.event_id in (select x.event_id from seapost.projection_waived as x
              where x.projection_name = p_name and x.projection_version = p_version)))
    select jsonb_strip_nulls(jsonb_build_object(
        'overdueInStreams', nullif(s.overdue, 0), 'underWayInStreams', nullif(s.under_way, 0),
        'unreadArchives', (
            select jsonb_agg(f.name) from seapost.completeness_forgotten_v1(h.kinds) as f
            where not seapost.completeness_is_archive_settled_v1(p_name, p_version, f.name, f.manifest_digest)),
        'waived', (select nullif(count(*), 0) from waivers),
        'waivers', (
            select jsonb_agg(jsonb_build_object('kind', w.kind, 'subject', w.subject, 'case', w.case_id,
                'actor', w.actor, 'waivedAt', seapost.archive_moment(w.waived_at)))
            from (select * from waivers as w order by w.waived_at, w.subject limit 500) as w)))
    from handled as h cross join lateral seapost.completeness_streams(p_name, p_version, h.kinds) as s
$$;
