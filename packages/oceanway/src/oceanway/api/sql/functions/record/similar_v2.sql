-- Purpose: for each given record whose ID is free, the imported records of its tenant that resemble it:
--   with the same likeness, the four nearest before and after its time, and four without a time, or a row of nulls;
--   from a row with the same numbers, the four nearest before and after its time;
--   and four rows without an ID or checksum that have its `account` and time. A purged row may have had any account.
--   `shares` is the closest agreement: `row` (the same text), `quantities`, `numbers` or `time`.
-- Locks: none.
-- Errors: none.
create or replace function api.record_similar_v2(p_records json)
returns table (id text, earlier text, occurred_at timestamptz, import_id text, shares text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    with given as (
        select g.*, substring(g.record_id from '^ow[.]api/[^|]+[|]') as tenant
        from json_to_recordset(p_records) as g (record_id text, account text, occurred_at timestamptz)
        where (select r.fingerprint <> '' from api.record as r where r.record_id = g.record_id) is not true
    ), former as (
        select t.tenant, r.record_id, r.occurred_at, r.import, o.account,
            row_number() over (partition by t.tenant, r.occurred_at, o.account order by r.record_id) as place
        from (select distinct g.tenant, g.occurred_at from given as g) as t
        cross join lateral (
            select * from api.record as r
            where r.occurred_at = t.occurred_at and r.import is not null and r.row_numbers is null
              and r.record_id ~ '[|]row-[0-9a-f]{32}-[0-9]+$' offset 0) as r
        cross join lateral (values (coalesce((select c.account from api.call as c where c.call_id = r.run_id),
            (select a.account from api.run as a where a.run_id = r.run_id)))) as o (account)
        where starts_with(r.record_id, t.tenant)
    )
    select distinct on (f.id, f.earlier) f.id, f.earlier, f.occurred_at, f.import_id, f.shares
    from (
        select g.record_id as id, e.record_id as earlier, e.occurred_at, i.import_id, 'quantities' as shares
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
        union all
        select g.record_id, e.record_id, e.occurred_at, i.import_id,
            case e.row_text when g.row_text then 'row' else 'numbers' end
        from json_populate_recordset(null::api.record, p_records) as g
        join lateral (
            (select * from api.record as r where r.row_numbers = g.row_numbers and r.occurred_at < g.occurred_at
             order by r.occurred_at desc limit 4)
            union all
            (select * from api.record as r where r.row_numbers = g.row_numbers and r.occurred_at >= g.occurred_at
             order by r.occurred_at limit 4)
        ) as e on substring(e.record_id from '^ow[.]api/[^|]+[|]')
            is not distinct from substring(g.record_id from '^ow[.]api/[^|]+[|]')
        left join api.import as i on i.ordinal = e.import
        where (select r.fingerprint <> '' from api.record as r where r.record_id = g.record_id) is not true
        union all
        select g.record_id, e.record_id, e.occurred_at, i.import_id, 'time'
        from given as g join former as e using (tenant, occurred_at) join api.import as i on i.ordinal = e.import
        where e.place <= 4 and coalesce(e.account, g.account) = g.account
    ) as f
    order by f.id, f.earlier, array_position(array['row', 'quantities', 'numbers', 'time'], f.shares)
$$;
