-- Purpose: adds new observation receipts to the checksums that completeness proofs verify.
-- Locks: this session's checksum rows, in version order.
-- Errors: none.
create or replace function seapost.guard_count_observation_receipts()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    insert into seapost.projection_written_sum as s (fact, fact_key, slot, row_count, hash_sum)
    select 'observation_receipt', n.projection_name || '@' || n.projection_version, pg_backend_pid() % 64, count(*),
        sum(hash_record_extended(row (n.observation_id, n.observation_digest, n.applied_at), 1))
    from new_rows as n group by n.projection_name, n.projection_version order by n.projection_name, n.projection_version
    on conflict (fact, fact_key, slot) do update
    set row_count = s.row_count + excluded.row_count, hash_sum = s.hash_sum + excluded.hash_sum;
    return null;
end $$;
