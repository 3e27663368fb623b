-- Purpose: the subscriber in the key of a republication's job, or `*` if it is for all. Null for any other job.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_addressee(p_key text)
returns text
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(m.parts[1], '*')
    from regexp_match(p_key, '^republish-[0-9a-f]{12}-[0-9]+(?:-for-(.+))?$') as m (parts) where m.parts is not null
$$;
