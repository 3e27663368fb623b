-- Purpose: checks that a batch's not-before times and names agree with each other, takes the names, and returns both
-- by event ID, as outbox_append_many needs them. Either map is null if no envelope has that option (DLY-01, DLY-02).
-- Locks: the names, in order; the caller holds the lock "delivery set".
-- Errors: SP002 the options contradict each other, or a waiting event has one of the names; SP006 invalid envelope.
create or replace function seapost.outbox_take_options(
    p_envelopes bytea[], p_not_before timestamptz[], p_names text[], out times jsonb, out names jsonb
)
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_differs boolean;
    v_is_shared boolean;
begin
    select jsonb_object_agg(h.event_id, u.not_before) filter (where u.not_before is not null),
        jsonb_object_agg(h.event_id, u.name) filter (where u.name is not null),
        count(distinct (h.event_id, greatest(u.not_before, v_now), u.name)) > count(distinct h.event_id),
        count(distinct h.event_id) filter (where u.name is not null) > count(distinct u.name)
    into times, names, v_differs, v_is_shared
    from unnest(p_envelopes, p_not_before, p_names) as u (envelope, not_before, name)
    cross join lateral seapost.outbox_envelope_headers(array[u.envelope]) as h;
    if v_differs or v_is_shared then
        raise exception using errcode = 'SP002', message = case when v_differs
            then 'the batch has one event id with different not-before times or names'
            else 'the batch has several events with one name' end;
    elsif names is not null then
        perform seapost.outbox_take_name(n.key::uuid, n.value, false)
        from (select * from jsonb_each_text(names) as n order by n.value collate "C" offset 0) as n;
    end if;
end $$;
