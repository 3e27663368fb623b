-- Purpose: under the policy that deletes, counts the first 5,000 overdue events by the reason that keeps them, with the
-- oldest of each. Those that only wait for the next pass count after a day. Messages that intake holds or has
-- rejected count too; an unreadable one has no ID. Under another policy it counts nothing. Delayed events may fill
-- that page, so later events that are quarantined or queued are counted as well. A last row has the reason `refused`
-- while a worker's policy is refused.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_overdue_v2()
returns table (reason text, event_count bigint, event_id uuid, is_capped boolean, refusal text)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
#variable_conflict use_column
declare
    v_now constant timestamptz := seapost.clock_now();
    v_setting constant seapost.retention_setting := (select s from seapost.retention_setting as s);
    v_cutoff constant timestamptz := v_now - v_setting.keep_days * interval '24 hours';
    v_border constant uuid := seapost.retention_border(v_cutoff);
    v_page record;
begin
    if v_setting.deletes then
        select * into v_page from seapost.retention_page_end(
            'event', '00000000-0000-0000-0000-000000000000', v_border, 5000);
        return query
        select s.reason, count(*), min(s.event_id::text collate "C")::uuid, v_page.event_count = 5000, null::text
        from (select * from seapost.retention_stays(
                  'event', '00000000-0000-0000-0000-000000000000', v_page.last_event_id, v_cutoff)
              union (select q.event_id, 'quarantined' from seapost.outbox_quarantine as q
                     where v_page.event_count = 5000 and q.event_id > v_page.last_event_id and q.event_id < v_border
                     limit 5000)
              union (select d.event_id, 'unfinished' from seapost.delivery_ready as d
                     where v_page.event_count = 5000 and d.event_id > v_page.last_event_id and d.event_id < v_border
                       and not (d.scheduled and d.available_at > v_now) limit 5000)) as s
        where s.reason <> 'not_deleted' or v_setting.deleted_at < v_now - interval '24 hours'
        group by s.reason order by s.reason;
        return query
        select 'stream', count(*), min(m.event_id::text collate "C")::uuid, count(*) = 5000, null::text
        from (select e.event_id from seapost.stream_event as e
              where e.event_id < v_border and e.envelope is not null
                and e.noticed_at < v_now - interval '1 hour'
              union all select r.event_id from seapost.stream_rejection as r
              where least(r.received_at, seapost.retention_moment(r.event_id)) < v_cutoff limit 5000) as m
        having count(*) > 0;
    end if;
    if v_setting.refusal is not null and v_setting.refused_until > v_now then
        return query select 'refused', 0::bigint, null::uuid, false, v_setting.refusal::text;
    end if;
end $$;
