-- Purpose: like outbox_append_prepared_v2. `p_names` is null, or has for each envelope null or its name, as in
-- outbox_append_named_v1 (DLY-02).
-- Locks: the advisory lock "delivery set", shared; the names, in order; those of outbox_append_prepared_v2.
-- Errors: SP002 a waiting event has one of the names; those of outbox_append_prepared_v2.
create or replace function seapost.outbox_append_prepared_v4(
    p_envelopes bytea[], p_generated int[], p_not_before timestamptz[], p_names text[]
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_envelopes bytea[] := p_envelopes;
    v_has_options constant boolean := p_names is not null or coalesce('-infinity' < any (p_not_before), false);
    v_given record;
begin
    if p_envelopes is null or array_ndims(p_envelopes) > 1 or cardinality(p_envelopes) > 10000 then
        raise exception using errcode = 'SP013', message = 'p_envelopes must be an array of at most 10000 envelopes';
    elsif cardinality(p_envelopes) <> any (
        array[cardinality(p_generated), cardinality(p_not_before), cardinality(p_names)]) then
        raise exception using errcode = 'SP013',
            message = 'each array of options must have one element for each envelope';
    elsif v_now + interval '10 years' < any (p_not_before) then
        raise exception using errcode = 'SP013', message = 'not_before must be at most 10 years from now';
    end if;
    perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    if v_has_options then
        select jsonb_object_agg(h.event_id, u.not_before) filter (where u.not_before is not null) as times,
            jsonb_object_agg(h.event_id, u.name) filter (where u.name is not null) as names,
            count(distinct (h.event_id, greatest(u.not_before, v_now), u.name)) > count(distinct h.event_id) as differs,
            count(distinct h.event_id) filter (where u.name is not null) > count(distinct u.name) as is_shared
        into v_given
        from unnest(p_envelopes, p_not_before, p_names) as u (envelope, not_before, name)
        cross join lateral seapost.outbox_envelope_headers(array[u.envelope]) as h;
        if v_given.differs or v_given.is_shared then
            raise exception using errcode = 'SP002', message = case when v_given.differs
                then 'the batch has one event id with different not-before times or names'
                else 'the batch has several events with one name' end;
        elsif v_given.names is not null then
            perform seapost.outbox_take_name(n.key::uuid, n.value, false)
            from (select * from jsonb_each_text(v_given.names) as n order by n.value collate "C" offset 0) as n;
        end if;
    end if;
    if 4 <= any (p_generated) then
        v_envelopes := seapost.outbox_assign_revisions(p_envelopes, p_generated);
    end if;
    if not v_has_options then
        return seapost.outbox_append_prepared_v1(v_envelopes, p_generated);
    end if;
    return seapost.outbox_append_many(v_envelopes, p_generated, v_given.times, v_given.names);
end $$;
