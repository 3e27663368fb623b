-- Purpose: verifies an import by comparing digests recomputed from legacy rows with the stored events. An empty digest
-- means that the row could not be converted. Returns the number of matches and the keys of rows that are not imported
-- yet or have changed (BOOT-04, TST-36).
-- Locks: none.
-- Errors: none.
create or replace function seapost.bootstrap_compare_v1(p_migration_id int, p_keys text[], p_digests bytea[])
returns table (passed bigint, failed text[])
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
    select count(*) filter (where b.outcome in (1, 2) and e.digest = g.digest),
        coalesce(array_agg(g.legacy_key) filter (
            where b.outcome is null or (b.outcome in (1, 2) and e.digest is distinct from g.digest)), '{}')
    from unnest(p_keys, p_digests) as g (legacy_key, digest)
    left join lateral (
        select r.outcome, r.event_id from seapost.bootstrap_row as r
        where r.migration_id = p_migration_id and r.legacy_key = g.legacy_key limit 1) as b on true
    left join lateral (
        (select f.digest from seapost.event as f where f.event_id = b.event_id limit 1)
        union all
        (select a.digest from seapost.archived_event as a where a.event_id = b.event_id limit 1)
        limit 1) as e on true
$$;
