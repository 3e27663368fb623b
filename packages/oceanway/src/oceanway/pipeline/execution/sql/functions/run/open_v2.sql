-- Purpose: registers runs that core admitted, so that attempts can be added. Idempotent. p_currencies has the
--   currency of each run's reservation, or '' if it is unknown.
-- Locks: the primary keys in order of the run.
-- Errors: OW001 the run or its reservation exists with a different manifest.
-- Returns: how many are new.
create or replace function execution.run_open_v2(p_manifests bytea[], p_currencies text[])
returns integer
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_item record;
    v_new integer := 0;
begin
    perform pg_logical_emit_message(true, 'oceanway', '');  -- a no-op retry also waits for synchronous standbys
    for v_item in
        select i.document, m.value, m.value ->> 'runId' as run_id, nullif(i.currency, '') as currency
        from unnest(p_manifests, p_currencies) as i (document, currency)
        -- offset 0: the document is parsed once, not for each use
        cross join lateral (select convert_from(i.document, 'UTF8')::jsonb offset 0) as m (value)
        order by 3
    loop
        insert into execution.run_execution (run_id, billing_reservation_id, run_admission_manifest_ref,
            admission_digest, admission_document, currency)
        values (v_item.run_id, v_item.value ->> 'billingReservationId', v_item.value ->> 'runAdmissionManifestRef',
            v_item.value ->> 'runAdmissionManifestDigest', v_item.document, v_item.currency)
        on conflict do nothing;
        if found then
            v_new := v_new + 1;
        elsif not exists (
            select from execution.run_execution as r
            where r.run_id = v_item.run_id
              and r.run_admission_manifest_ref = v_item.value ->> 'runAdmissionManifestRef'
              and r.admission_digest = v_item.value ->> 'runAdmissionManifestDigest') then
            raise exception using errcode = 'OW001',
                message = 'the run or reservation already exists with a different manifest';
        end if;
    end loop;
    return v_new;
end $$;
