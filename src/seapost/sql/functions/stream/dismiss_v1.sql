-- Purpose: clears one kind of a subscription's problems for an operator, and returns how many there were. `gaps` gives
-- up the overdue events and manifests, and lets held events go on in revision order. `rejected` deletes the rejected
-- messages. `silent` stops expecting heartbeats from the producers that are silent now. `stopped` ends a
-- subscription that no process reads, and drops its events; if it returns, they are missed. `late` skips the late
-- events, and `order` releases them. `forked` lets the keys of a restored producer go on with its new events. `missed`
-- lets the present routes go without their history. `start` accepts the stored start in place of an unknown one.
-- `restored` accepts that events may be lost which only the time since this database's backup knew of.
-- `disagreement` forgets the disputed settings that no process runs.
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
        and p_what in ('gaps', 'late', 'order', 'forked', 'rejected', 'missed', 'start', 'silent', 'stopped',
            'restored', 'disagreement')) is not true then
        raise exception using errcode = 'SP013', message = 'the case must have 1 to 200 characters, and p_what must be '
            'gaps, late, order, forked, rejected, missed, start, restored, disagreement, silent or stopped';
    end if;
    v_late := v_subscription.checked_at - v_subscription.grace;
    update seapost.stream_subscription as s set routes_digest = null;  -- every stream's blocked keys may go on
    if p_what in ('late', 'order', 'forked') then
        v_count := seapost.stream_dismiss_hold(p_stream, p_what);
    elsif p_what = 'rejected' then
        delete from seapost.stream_rejection as r where r.stream = p_stream;
        get diagnostics v_count = row_count;
    elsif p_what = 'missed' then
        select count(distinct (m.kind, m.destination)) into v_count from seapost.stream_missed as m
        where m.stream = p_stream and not m.is_replayed;
        perform seapost.stream_settle(p_stream);
        delete from seapost.stream_skip as s where s.stream = p_stream and s.kind in (
            select m.kind from seapost.stream_missed as m where m.stream = p_stream and m.definition_id is null);
    elsif p_what = 'disagreement' then
        delete from seapost.stream_subscriber as w where w.stream = p_stream and (w.subscriber, w.serves, w.digest) in (
            select d.subscriber, d.serves, d.digest from seapost.stream_subscribers as d
            where d.stream = p_stream and d.is_disputed and not d.is_running);
        get diagnostics v_count = row_count;
    elsif p_what = 'start' then
        update seapost.stream_start as b set is_unknown = false where b.stream = p_stream and b.is_unknown;
        get diagnostics v_count = row_count;
    elsif p_what = 'restored' then  -- what the broker still has is read again all the same
        update seapost.stream_position as p set is_incomplete = false where p.stream = p_stream;
        update seapost.stream_source as c set unconfirmed_at = null
        where c.stream = p_stream and c.unconfirmed_at is not null;
        get diagnostics v_count = row_count;
    elsif p_what = 'stopped' then
        if not exists (select from seapost.stream_subscriptions as s where s.stream = p_stream and s.is_stopped) then
            raise exception using errcode = 'SP013',
                message = 'a process still reads this subscription; remove it from the settings first';
        end if;
        insert into seapost.stream_start as b (stream, subscriber, start_at)
        values (p_stream, v_subscription.subscriber, v_subscription.start_at)
        on conflict (stream) do update set subscriber = excluded.subscriber, start_at = excluded.start_at;
        perform seapost.stream_drop_events(p_stream, '{}', '{}');
        update seapost.stream_event as e set hold = null, place = e.held_place, held_place = null
        where e.hold = 'forked';  -- release holds them again if another stream has their fork too
        delete from seapost.stream_fork as f where f.stream = p_stream;
        update seapost.stream_source as c set owed_from = 'ffffffff-ffff-ffff-ffff-ffffffffffff'
        where c.stream = p_stream;  -- so that it does not hold back the horizon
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
        where e.stream = p_stream and e.place is null and e.held_place is null and e.noticed_at <= v_late
          and e.envelope is not null;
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
