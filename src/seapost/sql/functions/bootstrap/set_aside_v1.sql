-- Purpose: quarantines a legacy row that cannot be converted, with its raw bytes, classification and reason. No event
-- or envelope digest is stored, and new events cannot reuse its ID. Idempotent (BOOT-06, BOOT-07, AMB-02).
-- Locks: the rows inserted; the guard_level row, to the end of the transaction, if the ID is the highest reserved so
-- far.
-- Errors: SP013 invalid argument.
create or replace function seapost.bootstrap_set_aside_v1(
    p_migration_id int, p_legacy_key text, p_event_id uuid, p_classification text, p_reason text, p_event_type text,
    p_schema_version text, p_raw_bytes bytea)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_legacy_key is null or p_event_id is null or p_classification is null or p_raw_bytes is null
       or not coalesce(length(p_reason) between 1 and 500, false)
       or not exists (select from seapost.bootstrap as b where b.migration_id = p_migration_id) then
        raise exception using errcode = 'SP013',
            message = 'p_migration_id must identify a bootstrap; p_reason must have 1 to 500 characters; '
                'p_legacy_key, p_event_id, p_classification and p_raw_bytes must not be null';
    end if;
    insert into seapost.bootstrap_row (migration_id, outcome, was_published, event_id, legacy_key)
    values (p_migration_id, 3, false, p_event_id, p_legacy_key)
    on conflict do nothing;
    if not found then
        perform seapost.durability_barrier();
        return;
    end if;
    insert into seapost.bootstrap_quarantine (migration_id, quarantined_at, event_id, classification,
        legacy_key, event_type, schema_version, reason, raw_bytes)
    values (p_migration_id, seapost.clock_now(), p_event_id, p_classification, p_legacy_key,
        p_event_type, p_schema_version, p_reason, p_raw_bytes);
    update seapost.guard_level as g set reserved_until = p_event_id where g.reserved_until < p_event_id;
end $$;
