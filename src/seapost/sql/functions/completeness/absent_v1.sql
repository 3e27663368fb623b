-- Purpose: returns those of a producer's events that this database does not hold with the same digest, unless the
-- projection version waives them.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.completeness_absent_v1(
    p_name text, p_version text, p_event_ids uuid[], p_digests bytea[]
)
returns setof uuid
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    if (cardinality(p_event_ids) = cardinality(p_digests) and cardinality(p_event_ids) <= 10000) is not true then
        raise exception using errcode = 'SP013', message = 'array arguments must have the same length, at most 10000';
    end if;
    return query
    select u.event_id from unnest(p_event_ids, p_digests) as u (event_id, digest)
    where u.digest is distinct from coalesce(
            (select a.digest from seapost.accepted_event as a where a.event_id = u.event_id),
            (select e.digest from seapost.event as e where e.event_id = u.event_id),
            (select t.digest from seapost.archived_event as t where t.event_id = u.event_id))
      and not exists (select from seapost.projection_waiver as w
                      where w.event_id = u.event_id and w.projection_name = p_name and w.projection_version = p_version)
    order by 1;
end $$;
