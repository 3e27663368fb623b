-- Purpose: creates and queues the next generation of a job's deliveries among these events, and returns their number.
-- An archived envelope is accepted only if it has the digest that the database kept (RTY-08). Its tenant is checked
-- here too, because a client of 0.8.0 that resumes the job supplies those of all tenants.
-- A call stays as it is while a transaction is taking its unique key; waiting for that one could deadlock (TSK-07).
-- Locks: the cancellation rows of events that can still be cancelled; the free unique keys, shared; the rows inserted;
-- the caller holds the advisory lock "redelivery".
-- Errors: SP071 an archived envelope is missing or altered.
create or replace function seapost.redelivery_open(
    p_job seapost.redelivery_job, p_event_ids uuid[], p_envelopes bytea[]
)
returns bigint
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_moment constant timestamptz := seapost.clock_now();
    v_batch record;
begin
    insert into seapost.cancellation as c (event_id)
    select distinct u.event_id from unnest(p_event_ids) as u (event_id)
    where p_job.kind = 'replay'
      and not exists (select from seapost.delivery_attempt_start as s where s.event_id = u.event_id offset 0)
      and exists (select from seapost.event as e where e.event_id = u.event_id offset 0)
    order by 1
    on conflict (event_id) do update set cancelled_at = c.cancelled_at;
    with keyed as materialized (
        select n.event_id from seapost.named_event as n
        where n.event_id = any (p_event_ids) and n.is_latest and seapost.task_has_key(n)),
    locked as materialized (
        select n.event_id from keyed as k join seapost.named_event as n on n.event_id = k.event_id
        for share of n skip locked)
    select array(select unnest(p_event_ids) except (table keyed except table locked)) into p_event_ids;
    with given as materialized (
        select distinct on (1) sha256(u.envelope) as digest, u.envelope from unnest(p_envelopes) as u (envelope)),
    chosen as materialized (
        select c.*, g.envelope
        from seapost.redelivery_candidates_v1(p_job.kind, p_job.selection, p_job.as_of, p_event_ids) as c
        left join given as g on g.digest = c.event_digest and c.archive_id is not null
        where c.is_selected and (not p_job.selection ? 'tenant' or g.envelope is null
            or seapost.tenant_of(g.envelope) = p_job.selection ->> 'tenant')),
    opened as (
        insert into seapost.delivery_generation (event_id, destination, generation, job_id, authorization_id,
            member_id, created_at)
        select c.event_id, c.destination, c.generation + 1, p_job.job_id, p_job.authorization_id, c.member_id, v_moment
        from chosen as c),
    copied as (
        insert into seapost.redelivery_envelope (event_id, destination, envelope)
        select c.event_id, c.destination, c.envelope from chosen as c where c.envelope is not null)
    select count(*) as size, array_agg(c.event_id) as event_ids, array_agg(c.destination) as destinations,
        array_agg(c.member_id) as member_ids, array_agg(c.event_digest) as digests,
        min(c.event_id::text) filter (where c.archive_id is not null and c.envelope is null) as missing
    into v_batch from chosen as c;
    if v_batch.missing is not null then
        raise exception using errcode = 'SP071', message = 'the original envelope of a purged event was not supplied',
            detail = format('event %s; if it was purged just now, resume the redelivery', v_batch.missing);
    elsif v_batch.size > 0 then
        perform seapost.redelivery_enqueue(v_batch.event_ids, v_batch.destinations, v_batch.member_ids,
            v_batch.digests, v_moment);
        perform seapost.stream_repeat_cancellations(v_batch.event_ids, v_batch.member_ids);
    end if;
    return v_batch.size;
end $$;
