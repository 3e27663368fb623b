-- Purpose: runs one batch of a job and moves its cursor from `p_after` to `p_last` in the same transaction. It does
-- nothing if the cursor has moved. The job's selection is applied to `p_event_ids` again, so the caller can only narrow
-- it. `p_envelopes` are the purged events among them, in any order. A null `p_last` finishes the job, except that the
-- retirement of a whole destination starts another pass if deliveries are left. That of a selection keeps its cursor
-- until the batch's leases have ended, or with `lastAttempt` are marked. A reconciliation waits for the leases of a
-- suspended destination. A running delivery counts as processed once its attempt is marked as the last.
-- Locks: the advisory locks "retention hold", shared, and "redelivery"; the job's row; its authorization's row, shared;
-- for a retirement the advisory lock "delivery set", shared, and the queue rows; those of reconcile_finish.
-- Errors: SP012 wrong isolation level, SP013 invalid argument, SP070 not authorized, SP071 the routes do not allow the
-- job, or an archived envelope is missing or altered.
create or replace function seapost.redelivery_step_v1(
    p_job_id uuid, p_operator text, p_after uuid, p_last uuid, p_event_ids uuid[], p_envelopes bytea[]
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_job seapost.redelivery_job;
    v_destination text;
    v_count bigint;
    v_is_whole boolean;
    v_marked uuid[] := '{}';
    v_marked_before uuid[] := '{}';
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012', message = 'redelivery must run in a READ COMMITTED transaction';
    end if;
    perform pg_advisory_xact_lock_shared(hashtextextended('seapost.retention.hold', 0));
    perform pg_advisory_xact_lock(hashtextextended('seapost.redelivery', 0));
    select j.* into v_job from seapost.redelivery_job as j where j.job_id = p_job_id for update;
    if not found or p_last <= p_after or (p_after < all (p_event_ids) and p_last >= all (p_event_ids)) is not true then
        raise exception using errcode = 'SP013',
            message = 'the job must exist, and p_event_ids must be above p_after and at most p_last';
    elsif v_job.state <> 'running' or v_job.last_event_id is distinct from p_after then
        perform seapost.durability_barrier();
        return;
    end if;
    v_destination := v_job.selection ->> 'destination';
    v_is_whole := v_job.selection - 'destination' = '{}';
    perform seapost.redelivery_check_authorization(v_job.authorization_id, p_operator, v_job.case_id, v_destination);
    if v_job.kind = 'retire' then
        perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    end if;
    perform seapost.redelivery_check_selection(v_job.kind, v_job.selection);
    if p_last is not null then
        v_count := case v_job.kind when 'retire' then seapost.redelivery_retire(v_job, p_event_ids)
            else seapost.redelivery_open(v_job, p_event_ids, p_envelopes) end;
        if v_job.selection ? 'lastAttempt' then
            v_marked_before := array(
                select m.event_id from seapost.last_attempt as m
                join seapost.delivery_lease as l using (event_id, destination, attempt_id)
                where m.destination = v_destination);
            v_marked := seapost.redelivery_mark_running(v_job, p_event_ids);
            perform seapost.delivery_recover_v2(10000, '0', null) where v_marked <> '{}';  -- its worker may be gone
        end if;
        if v_job.kind = 'retire' and not v_is_whole and v_count < cardinality(p_event_ids)
           and exists (
               select from seapost.redelivery_candidates_v1(v_job.kind, v_job.selection, v_job.as_of, p_event_ids) as c
               where c.event_id <> all (v_marked)) then
            perform seapost.delivery_recover_v2(10000, '0', null);
            p_last := p_after;
        end if;
        v_count := v_count + (select count(*) from unnest(v_marked) as m (id) where m.id <> all (v_marked_before));
        update seapost.redelivery_job as j set last_event_id = p_last, processed = j.processed + v_count
        where j.job_id = p_job_id;
    elsif v_job.kind = 'retire' and v_is_whole
        and (exists (select from seapost.delivery_queue as w where w.destination = v_destination)
            or exists (select from seapost.outbox_quarantine as q where q.destination = v_destination)) then
        perform seapost.delivery_recover_v2(10000, '0', null);  -- the destination's dispatcher may be gone permanently
        update seapost.redelivery_job as j set last_event_id = default where j.job_id = p_job_id;
    elsif (case v_job.kind when 'reconcile' then seapost.reconcile_finish(v_job) else true end) then
        update seapost.redelivery_job as j set state = 'finished', ended_at = seapost.clock_now()
        where j.job_id = p_job_id;
        perform seapost.audit_append(p_operator, 'redelivery.finish',
            format('%s: %s, %s deliveries', p_job_id, v_job.kind, v_job.processed) || case
                when jsonb_array_length(v_job.selection -> 'eventIds') = 1
                then ', event ' || (v_job.selection #>> '{eventIds,0}') else '' end, null);
    end if;
end $$;
