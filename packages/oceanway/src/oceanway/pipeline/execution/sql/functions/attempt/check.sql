-- Purpose: checks that an attempt's manifest matches its run: the admission's subject, one of its steps, and exactly
--   the charge dimensions admitted for that step (REF-17, REF-18), all in the run's currency. If the admission states
--   none, they must agree with each other.
-- Locks: none.
-- Errors: OW003 a mismatch.
create or replace function execution.attempt_check(p_manifest jsonb, p_admission jsonb)
returns void
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_admitted jsonb;
    v_charged jsonb;
    v_currency constant text := coalesce(p_admission ->> 'currency', p_manifest #>> '{chargeDimensions,0,currency}');
    v_foreign text;
begin
    if exists (
        select from unnest(array['tenantKind', 'tenantId', 'workspaceId', 'projectId', 'billingAccountId',
            'billingReservationId', 'runId']) as f (field)
        where p_manifest -> f.field is distinct from p_admission -> f.field) then
        raise exception using errcode = 'OW003', message = 'the attempt belongs to another admission';
    end if;
    select s.step -> 'chargeDimensionKeys' into v_admitted
    from jsonb_array_elements(p_admission -> 'steps') as s (step)
    where s.step ->> 'runStepId' = p_manifest ->> 'runStepId';
    select jsonb_agg(d.dimension -> 'chargeDimensionKey' order by d.position) into v_charged
    from jsonb_array_elements(p_manifest -> 'chargeDimensions') with ordinality as d (dimension, position);
    if v_charged is distinct from v_admitted then
        raise exception using errcode = 'OW003', message = 'the charge dimensions of the attempt must match its step';
    end if;
    select min(d.dimension ->> 'chargeDimensionKey') into v_foreign
    from jsonb_array_elements(p_manifest -> 'chargeDimensions') as d (dimension)
    where d.dimension ->> 'currency' <> v_currency;
    if v_foreign is not null then
        raise exception using errcode = 'OW003',
            message = format('charges.%s.currency: must be %s, the currency of the run', v_foreign, v_currency);
    end if;
end $$;
