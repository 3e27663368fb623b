-- Purpose: returns the next event IDs that a job has to examine, in ascending order, or an empty array at the end.
-- redelivery_candidates_v1 applies the selection to them, so a narrow filter does not make one statement read the whole
-- history.
-- Locks: none.
-- Errors: SP013 invalid argument, SP071 the routes or the retention horizon do not allow the job.
create or replace function seapost.redelivery_page_v1(
    p_kind text, p_selection jsonb, p_as_of timestamptz, p_after uuid, p_limit int
)
returns uuid[]
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_horizon constant uuid := (select h.event_id from seapost.outbox_horizon as h);
    v_low uuid;
    v_high uuid;
begin
    perform seapost.redelivery_check_selection(p_kind, p_selection);
    if (p_limit between 1 and 10000) is not true or p_after is null then
        raise exception using errcode = 'SP013', message = 'the batch size must be 1 to 10000, and p_after not null';
    end if;
    v_low := seapost.archive_border(greatest((p_selection ->> 'since')::timestamptz, 'epoch'));
    v_high := seapost.archive_border(greatest(coalesce(p_selection ->> 'until', '9999-12-31')::timestamptz, 'epoch'));
    -- Only a replay that names a forgotten time or event is refused; the preview of any other job reports the horizon.
    -- An event that was delivered late is still known below the horizon.
    if p_kind = 'replay' and v_low <= v_horizon and p_after < v_horizon and (
        not p_selection ? 'eventIds' and (p_selection ? 'since' or v_high <= v_horizon) or exists (
            select from jsonb_array_elements_text(p_selection -> 'eventIds') as u (id)
            where u.id::uuid between v_low and v_horizon
              and not exists (select from seapost.ordering_key_of(u.id::uuid)))) then
        raise exception using errcode = 'SP071',
            message = format('cannot %s events older than the retention horizon; select since %s or later',
            p_kind, seapost.archive_moment(seapost.retention_moment(v_horizon) + interval '1 second'));
    end if;
    if p_selection ? 'eventIds' then
        return array(select distinct u.id::uuid from jsonb_array_elements_text(p_selection -> 'eventIds') as u (id)
                     where u.id::uuid > p_after order by 1 limit p_limit);
    elsif p_kind in ('redeliver', 'retire') then
        return array(
            (select distinct q.event_id from seapost.delivery_quarantine as q
             where q.event_id > p_after order by 1 limit p_limit)
            union
            (select distinct w.event_id from seapost.delivery_queue as w
             where p_kind = 'retire' and w.event_id > p_after
               -- do not follow new appends
               and (p_selection = jsonb_build_object('destination', w.destination) or not exists (
                   select from seapost.event as e where e.event_id = w.event_id and e.created_at > p_as_of offset 0))
             order by 1 limit p_limit)
            order by 1 limit p_limit);
    end if;
    return array(
        (select e.event_id from seapost.event as e
         where e.event_id > p_after and e.event_id >= v_low and e.event_id < v_high and e.created_at <= p_as_of
         order by 1 limit p_limit)
        union
        (select a.event_id from seapost.archived_event as a
         where a.event_id > p_after and a.event_id >= v_low and a.event_id < v_high order by 1 limit p_limit)
        order by 1 limit p_limit);
end $$;
