-- Purpose: counts an import's legacy rows by outcome, including zero counts, and the publication times that it
-- preserved (BOOT-08, AMB-40).
-- Locks: none.
-- Errors: none.
create or replace function seapost.bootstrap_counts(p_migration_id int)
returns jsonb
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select jsonb_build_object(
            'taken', count(*) filter (where b.outcome = 1), 'repeated', count(*) filter (where b.outcome = 2),
            'publishedAtKept', count(*) filter (where b.was_published))
        || (select jsonb_object_agg(c.name, (
                select count(*) from seapost.bootstrap_quarantine as q
                where q.migration_id = p_migration_id and q.classification = c.name))
            from unnest(array['schema_unsupported', 'definition_unknown', 'definition_mismatch', 'digest_conflict',
                'identity_conflict', 'revision_conflict', 'envelope_damaged', 'payload_damaged']) as c (name))
    from seapost.bootstrap_row as b where b.migration_id = p_migration_id
$$;
