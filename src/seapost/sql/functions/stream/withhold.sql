-- Purpose: retires the deliveries of events that intake has just appended to these destinations, which the subscription
-- does not list. Omitting them would break the rule that an event has one for each route. One job serves each stream
-- and destination.
-- Locks: those of redelivery_retire; no other transaction sees the deliveries yet.
-- Errors: none.
create or replace function seapost.stream_withhold(p_stream text, p_destinations text[], p_event_ids uuid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_case constant text := format('subscriptions.%s.destinations', p_stream);
    v_destination text;
    v_key text;
    v_job seapost.redelivery_job;
begin
    foreach v_destination in array p_destinations loop
        v_key := 'intake-' || left(encode(sha256(convert_to(p_stream || ' ' || v_destination, 'UTF8')), 'hex'), 32);
        select j.* into v_job from seapost.redelivery_job as j where j.idempotency_key = v_key;
        if not found then
            insert into seapost.redelivery_job (job_id, idempotency_key, kind, selection, as_of, preview, case_id,
                started_by, started_at, authorization_id, state, ended_at)
            select gen_random_uuid(), v_key, 'retire',
                jsonb_build_object('destination', v_destination, 'eventIds', '[]'::jsonb), n.at, '{"total": 0}', v_case,
                'intake', n.at, seapost.redelivery_authorize_v1(p_operator => 'intake', p_case_id => v_case,
                    p_destination => v_destination, p_seconds => 1, p_actor => 'intake'), 'finished', n.at
            from seapost.clock_now() as n (at) returning * into v_job;
        end if;
        v_job.selection := v_job.selection - 'eventIds';
        perform seapost.redelivery_retire(v_job, p_event_ids);
    end loop;
end $$;
