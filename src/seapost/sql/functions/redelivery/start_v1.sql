-- Purpose: records a job with the preview that the operator confirmed, and returns its ID. Repeating an idempotency key
-- returns the first job; if that is still running, it continues under the given authorization (RTY-07).
-- Locks: the authorization's row, shared; the job's row; those of reconcile_begin.
-- Errors: SP013 invalid argument, SP070 not authorized, SP071 the key belongs to another request, or the routes do not
-- allow the job.
create or replace function seapost.redelivery_start_v1(
    p_key text, p_kind text, p_selection jsonb, p_as_of timestamptz, p_preview jsonb, p_case_id text,
    p_authorization_id uuid, p_operator text
)
returns uuid
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_job seapost.redelivery_job;
    v_digest constant bytea := sha256(convert_to(jsonb_build_array(p_kind, p_selection, p_preview)::text, 'UTF8'));
begin
    if (length(p_key) between 1 and 200) is not true then
        raise exception using errcode = 'SP013', message = 'the idempotency key must have 1 to 200 characters';
    elsif (p_as_of <= seapost.clock_now() and jsonb_typeof(p_preview) = 'object'
        and pg_column_size(p_preview) <= 1048576) is not true then
        raise exception using errcode = 'SP013',
            message = 'p_preview must be an object of at most 1 MiB, and p_as_of not in the future';
    end if;
    perform seapost.redelivery_check_authorization(p_authorization_id, p_operator, p_case_id,
        case when not p_selection ? 'moveTo' then p_selection ->> 'destination' end);
    if not exists (select from seapost.redelivery_job as j where j.idempotency_key = p_key) then
        perform seapost.redelivery_check_selection(p_kind, p_selection);
    end if;
    insert into seapost.redelivery_job (job_id, idempotency_key, kind, selection, as_of, preview, case_id,
        started_by, started_at, authorization_id)
    values (gen_random_uuid(), p_key, p_kind, p_selection, p_as_of, p_preview, p_case_id, p_operator,
        seapost.clock_now(), p_authorization_id)
    on conflict (idempotency_key) do nothing returning * into v_job;
    if found then
        perform seapost.audit_append(p_operator, 'redelivery.start',
            format('%s: %s, case %s', v_job.job_id, p_kind, p_case_id), v_digest);
        if p_kind = 'reconcile' then
            perform seapost.reconcile_begin(v_job);
        end if;
        return v_job.job_id;
    end if;
    select j.* into v_job from seapost.redelivery_job as j where j.idempotency_key = p_key for update;
    if (v_job.kind, v_job.selection, v_job.case_id) is distinct from (p_kind, p_selection, p_case_id) then
        raise exception using errcode = 'SP071',
            message = 'the idempotency key was used for another command, selection or case',
            detail = 'key ' || p_key;
    end if;
    if v_job.state = 'running' and v_job.authorization_id <> p_authorization_id then
        update seapost.redelivery_job as j set authorization_id = p_authorization_id where j.job_id = v_job.job_id;
        perform seapost.audit_append(p_operator, 'redelivery.resume',
            format('%s: authorization %s', v_job.job_id, p_authorization_id), null);
    end if;
    perform seapost.durability_barrier();
    return v_job.job_id;
end $$;
