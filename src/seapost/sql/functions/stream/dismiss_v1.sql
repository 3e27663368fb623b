-- Purpose: clears one kind of a subscription's problems for an operator, and returns how many there were. `gaps` gives
-- up the overdue events and manifests, and lets held events go on in revision order. `rejected` deletes the rejected
-- messages. `silent` stops expecting heartbeats from the producers that are silent now. `stopped` removes a
-- subscription that no process reads. `late` skips the late events, and `order` releases them. `forked` lets the keys
-- of a restored producer go on with its new events.
-- Locks: the advisory lock "intake"; the stream_subscription rows.
-- Errors: SP013 invalid argument.
create or replace function seapost.stream_dismiss_v1(p_stream text, p_what text, p_case_id text, p_actor text)
returns bigint
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_subscription seapost.stream_subscription;
    v_late timestamptz;
    v_count bigint;
begin
    perform seapost.audit_check_actor(p_actor);
    perform pg_advisory_xact_lock(hashtextextended('seapost.stream.intake', 0));
    select s.* into v_subscription from seapost.stream_subscription as s where s.stream = p_stream for update;
    if not found then
        raise exception using errcode = 'SP013', message = format('this database has no subscription to %s', p_stream);
    elsif (length(p_case_id) between 1 and 200
        and p_what in ('gaps', 'late', 'order', 'forked', 'rejected', 'silent', 'stopped')) is not true then
        raise exception using errcode = 'SP013', message = 'the case must have 1 to 200 characters, and p_what must be '
            'gaps, late, order, forked, rejected, silent or stopped';
    end if;
    v_late := v_subscription.checked_at - v_subscription.grace;
    update seapost.stream_subscription as s set routes_digest = null;  -- every stream's blocked keys may go on
    if p_what in ('late', 'order', 'forked') then
        v_count := seapost.stream_dismiss_hold(p_stream, p_what);
    elsif p_what = 'rejected' then
        delete from seapost.stream_rejection as r where r.stream = p_stream;
        get diagnostics v_count = row_count;
    elsif p_what = 'stopped' then
        if not exists (select from seapost.stream_subscriptions as s
                       where s.stream = p_stream and s.state = 'stopped' and s.held = 0) then
            raise exception using errcode = 'SP013',
                message = 'only a subscription in the state stopped that holds no events can be removed. To release '
                    'them, run a dispatcher with the subscription in its settings, and dismiss what the status names';
        end if;
        delete from seapost.stream_event as e where e.stream = p_stream;
        delete from seapost.stream_fork as f where f.stream = p_stream;
        delete from seapost.stream_link as l where l.stream = p_stream;
        delete from seapost.stream_source as c where c.stream = p_stream;
        delete from seapost.stream_subscription as s where s.stream = p_stream;
        v_count := 1;
    elsif p_what = 'silent' then
        update seapost.stream_source as c set heard_at = null
        where c.stream = p_stream and c.heard_at < seapost.clock_now() - 2 * v_subscription.grace;
        get diagnostics v_count = row_count;
    else
        with events as (
            delete from seapost.stream_event as e
            where e.stream = p_stream and e.envelope is null and e.noticed_at <= v_late returning 1),
        manifests as (  -- as if they listed nothing; the next intake links them and their successors
            update seapost.stream_link as l set state = 'ready', document = '{"events": [], "ordered": true}'
            where l.stream = p_stream and l.state = 'missing' and l.noticed_at <= v_late returning 1)
        select (select count(*) from events) + (select count(*) from manifests) + count(*) into v_count
        from seapost.stream_event as e
        where e.stream = p_stream and e.place is null and e.held_place is null and e.noticed_at <= v_late;
        -- Below every place of the sequence. Events that have only just arrived wait for their manifests, unless a
        -- later revision of their key goes on now.
        with arrived as (
            select e.event_id, e.noticed_at, a.value - 'revision' as key, (a.value ->> 'revision')::bigint as revision
            from seapost.stream_event as e
            cross join lateral (select convert_from(e.envelope, 'UTF8')::jsonb -> 'aggregate') as a (value)
            where v_count > 0 and e.stream = p_stream and e.envelope is not null and e.held_place is null),
        bounded as (
            select a.*, max(a.revision) filter (where a.noticed_at <= v_late) over (partition by a.key) as last
            from arrived as a)
        update seapost.stream_event as e set place = b.revision - 9007199254740992
        from bounded as b where e.event_id = b.event_id and e.stream = p_stream and b.revision <= b.last;
    end if;
    perform seapost.audit_append(p_actor, 'stream.dismiss',
        format('%s: %s %s, case %s', p_stream, v_count, p_what, p_case_id), null);
    return v_count;
end $$;
