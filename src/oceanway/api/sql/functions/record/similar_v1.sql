-- Purpose: for each given record whose ID is free, the imported records of its tenant with the same likeness: the four
--   nearest before and after its time, and four without a time. A record without such neighbours has one row of nulls.
-- Locks: none.
-- Errors: none.
create or replace function api.record_similar_v1(p_records json)
returns table (id text, earlier text, occurred_at timestamptz, import_id text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select g.record_id, e.record_id, e.occurred_at, i.import_id
    from json_populate_recordset(null::api.record, p_records) as g
    left join lateral (
        (select * from api.record as r
         where r.likeness = g.likeness and r.occurred_at < coalesce(g.occurred_at, 'infinity')
         order by r.occurred_at desc limit 4)
        union all
        (select * from api.record as r where r.likeness = g.likeness and r.occurred_at >= g.occurred_at
         order by r.occurred_at limit 4)
        union all
        (select * from api.record as r where r.likeness = g.likeness and r.occurred_at is null limit 4)
    ) as e on substring(e.record_id from '^ow[.]api/[^|]+[|]')
        is not distinct from substring(g.record_id from '^ow[.]api/[^|]+[|]')
    left join api.import as i on i.ordinal = e.import
    where (select r.fingerprint <> '' from api.record as r where r.record_id = g.record_id) is not true
$$;
