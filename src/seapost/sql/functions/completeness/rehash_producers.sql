-- Purpose: counts a projection version's aggregates whose producer differs from that of their last event.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_rehash_producers(p_name text, p_version text)
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select count(*)
    from seapost.projection_aggregate as a
    join (select e.event_id, e.envelope from seapost.event as e
          union all select c.event_id, c.envelope from seapost.accepted_event as c) as s on s.event_id = a.last_event_id
    where a.projection_name = p_name and a.projection_version = p_version
      and seapost.completeness_document(s.envelope) ->> 'producer' is distinct from a.producer
$$;
