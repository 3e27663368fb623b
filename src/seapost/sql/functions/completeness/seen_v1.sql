-- Purpose: returns events that a producer's database once had, according to the last 100 proofs of each version of a
-- projection: the newest one that each proof found there, and those that it reported as lost.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_seen_v1(p_name text, p_producer text)
returns setof uuid
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select distinct e.id::uuid
    from seapost.projection_version as v
    cross join lateral (
        select c.manifest from seapost.completeness_snapshot as c
        where c.projection_name = p_name and c.projection_version = v.projection_version
        order by c.evaluated_at desc limit 100) as s
    cross join lateral jsonb_path_query(seapost.completeness_document(s.manifest), '$.producers[*]') as p (one)
    cross join lateral jsonb_array_elements_text(coalesce(p.one -> 'lostEvents', '[]') || (
        jsonb_build_array(p.one -> 'newestEvent'))) as e (id)
    where v.projection_name = p_name and p.one ->> 'name' = p_producer
      and e.id ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$'
$$;
