-- Purpose: returns the stored envelopes of legacy rows, to verify rows that were deleted from the legacy outbox after
-- import.
-- Locks: none.
-- Errors: none.
create or replace function seapost.bootstrap_stored_v1(p_migration_id int, p_keys text[])
returns table (legacy_key text, envelope bytea)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
    select r.legacy_key, e.envelope
    from unnest(p_keys) as g (legacy_key)
    cross join lateral (
        select b.legacy_key, b.event_id from seapost.bootstrap_row as b
        where b.migration_id = p_migration_id and b.legacy_key = g.legacy_key limit 1) as r
    cross join lateral (select f.envelope from seapost.event as f where f.event_id = r.event_id limit 1) as e
$$;
