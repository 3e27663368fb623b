-- Purpose: the hexadecimal digest of an import's events. Blocks of 4096 events in ID order (16 bytes of ID and 32 bytes
-- of digest each) are hashed with SHA-256, and then the concatenated block hashes.
-- Locks: none.
-- Errors: none.
create or replace function seapost.bootstrap_set_digest(p_migration_id int)
returns text
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select encode(sha256(coalesce(string_agg(k.digest, ''::bytea order by k.block), ''::bytea)), 'hex')
    from (select m.block, sha256(string_agg(uuid_send(m.event_id) || m.digest, ''::bytea order by m.event_id)) as digest
          from (select b.event_id, coalesce(e.digest, a.digest) as digest,
                    (row_number() over (order by b.event_id) - 1) / 4096 as block
                from seapost.bootstrap_row as b
                left join seapost.event as e on e.event_id = b.event_id
                left join seapost.archived_event as a on a.event_id = b.event_id
                where b.migration_id = p_migration_id and b.outcome = 1) as m
          group by m.block) as k
$$;
