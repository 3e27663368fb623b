-- Purpose: returns the transactions that hold a lock on a source's tables, each as `backend/number, process id`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_lockers(p_source_kind text)
returns text[]
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(array_agg(distinct format('process %s, transaction %s', l.pid, l.virtualtransaction)), '{}')
    from pg_locks as l
    where l.locktype = 'relation' and l.granted and l.pid <> pg_backend_pid()
      and l.database = (select d.oid from pg_database as d where d.datname = current_database())
      and l.relation = any (select c.oid from pg_class as c
          where c.relnamespace = 'seapost'::regnamespace and c.relname = any (seapost.retention_tables(p_source_kind)))
$$;
