-- Purpose: like outbox_append_prepared_v1, with two additions. Bit 4 of `p_generated` assigns the aggregate's next
-- revision. `p_not_before` is null, or has for each envelope null or the earliest time to deliver it (KEY-07, DLY-01).
-- Locks: those of outbox_append_prepared_v1, then those of outbox_assign_revisions.
-- Errors: those of outbox_append_prepared_v1 and outbox_assign_revisions.
create or replace function seapost.outbox_append_prepared_v2(
    p_envelopes bytea[], p_generated int[], p_not_before timestamptz[]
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
begin
    if p_envelopes is null or array_ndims(p_envelopes) > 1 or cardinality(p_envelopes) > 10000 then
        raise exception using errcode = 'SP013', message = 'p_envelopes must be an array of at most 10000 envelopes';
    elsif cardinality(p_envelopes) <> any (array[cardinality(p_generated), cardinality(p_not_before)]) then
        raise exception using errcode = 'SP013',
            message = 'each array of options must have one element for each envelope';
    elsif v_now + interval '10 years' < any (p_not_before) then
        raise exception using errcode = 'SP013', message = 'not_before must be at most 10 years from now';
    end if;
    perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    if 4 <= any (p_generated) then
        v_envelopes := seapost.outbox_assign_revisions(p_envelopes, p_generated);
    end if;
    if (v_now < any (p_not_before)) is not true then
        return seapost.outbox_append_prepared_v1(v_envelopes, p_generated);
    end if;
    return seapost.outbox_append_many(v_envelopes, p_generated, (
        select jsonb_object_agg(h.event_id, u.not_before)
        from unnest(v_envelopes, p_not_before) as u (envelope, not_before)
        cross join lateral seapost.outbox_envelope_headers(array[u.envelope]) as h
        where u.not_before > v_now));
end $$;
