-- Purpose: applies backpressure for every destination of these envelopes, in name order, before anything is written.
-- Locks: see backpressure_admit.
-- Errors: SP006 invalid envelope, SP024 backpressure.
create or replace function seapost.backpressure_admit_envelopes(p_envelopes bytea[], p_definition_id int)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_route record;
begin
    for v_route in
        select m.destination, count(*)::int as deliveries
        from seapost.outbox_envelope_headers(p_envelopes) as h
        join seapost.delivery_set_member as m
          on m.definition_id = p_definition_id and m.event_type = h.event_type and m.schema_version = h.schema_version
         and m.mandatory
        join seapost.backpressure_limit as b on b.destination = m.destination and b.action <> 'off'
        where not seapost.outbox_is_known(h.event_id)
        group by m.destination order by m.destination
    loop
        perform seapost.backpressure_admit(v_route.destination, v_route.deliveries);
    end loop;
end $$;
