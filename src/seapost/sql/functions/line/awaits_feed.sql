-- Purpose: whether these deliveries to the active version would overtake events that no delivery brings: those that
-- its first rebuild is applying, or that were routed to the former version. The command that applies them may have
-- died, so they block the serial queue only for 30 s after its last step. One that a rebuild or follower could not
-- apply blocks it until it is applied, a rebuild has skipped it and gone on, or the next rebuild begins (ORD-02).
-- Locks: none.
-- Errors: none.
create or replace function seapost.line_awaits_feed(p_name text, p_version text, p_event_ids uuid[])
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_since constant timestamptz := seapost.clock_now() - interval '30 seconds';
    v_last uuid;
begin
    if exists (select from seapost.projection_rebuild as r
               where r.projection_name = p_name and r.projection_version = p_version and r.passes = 0
                 and r.cursor_event_id is not null and r.moved_at > v_since)
       or exists (select from seapost.projection_version as v
                  where v.projection_name = p_name and v.projection_version = p_version
                    and v.stalled_event_id is not null and v.stalled_event_id < all (p_event_ids)
                    and not exists (select from seapost.inbox_receipt as i
                                    where i.consumer = v.receipt_key and i.event_id = v.stalled_event_id)
                    and not exists (select from seapost.projection_rebuild as r
                                    where r.projection_name = p_name and r.projection_version = p_version
                                      and r.moved_at > v.stalled_at)) then
        return true;
    end if;
    perform from seapost.projection_pointer as p
    where p.projection_name = p_name and p.projection_version = p_version and p.readiness_proof_digest is not null
      and p.switched_at > v_since;
    if not found then
        return false;
    end if;
    -- Only the command knows what other databases have routed to the former version.
    if exists (select from seapost.projection_cutover as c
               where c.projection_name = p_name and c.phase = 'switched' and cardinality(c.producers) = 0) then
        return true;
    end if;
    -- A feed keeps the order, so the last event before these decides.
    v_last := (select u.event_id from unnest(p_event_ids) as u (event_id) order by 1 desc limit 1);
    return exists (
        select from (
            select e.* from (select e.event_id, e.definition_id, e.event_type, e.schema_version
                             from seapost.event as e where e.event_id < v_last
                             order by e.event_id desc limit 10000) as e
            where e.event_id <> all (p_event_ids) and not seapost.projection_is_delayed(e.event_id, seapost.clock_now())
              and exists (select from seapost.projection_support as u
                  where u.projection_name = p_name and u.projection_version = p_version
                    and u.event_type = e.event_type and u.schema_version = e.schema_version offset 0)
              and not exists (select from seapost.cancelled_events as c where c.event_id = e.event_id offset 0)
            order by e.event_id desc limit 1) as e
        where not exists (select from seapost.delivery_set_member as m
                where m.definition_id = e.definition_id and m.event_type = e.event_type
                  and m.schema_version = e.schema_version and m.mandatory
                  and m.projection_name = p_name and m.projection_version = p_version)
          and not exists (select from seapost.projection_version as v
                join seapost.inbox_receipt as i on i.consumer = v.receipt_key and i.event_id = e.event_id
                where v.projection_name = p_name and v.projection_version = p_version)
          and not exists (select from seapost.projection_waived as w
                where w.projection_name = p_name and w.projection_version = p_version and w.event_id = e.event_id));
end $$;
