-- Purpose: reports hidden effects that the application's functions and triggers can have on a handler transaction:
-- custom parameters that they set (absent from pg_settings), and EXCEPTION blocks, which start subtransactions. It
-- searches function bodies as text, so false positives are possible.
-- Locks: none.
-- Errors: none.
create or replace function seapost.inbox_inspect_v1()
returns table (parameters text[], has_subtransactions boolean)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    with bodies as (
        select lower(coalesce(pg_get_function_sqlbody(p.oid), p.prosrc)) as body
        from pg_proc as p
        where p.oid >= 16384 and p.pronamespace <> 'seapost'::regnamespace)  -- lower OIDs are built in
    select array(
            select distinct m.found[1]
            from bodies as b,
                regexp_matches(b.body,
                    '\mset(?:_config\s*\(\s*''+|\s+(?:local\s+|session\s+)?"?)(\w+(?:\.\w+)+)', 'g') as m (found)
            where m.found[1] not like 'seapost.%'
              and coalesce('NO_SHOW_ALL' = any (pg_settings_get_flags(m.found[1])), true)),  -- not an extension's own
        exists (select from bodies as b where b.body ~ '\mexception\s+(--[^\n]*\s+)*when\M')
$$;
