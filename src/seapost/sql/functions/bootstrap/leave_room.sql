-- Purpose: stops an import at half of a destination's watermark, to reserve capacity for new events.
-- Locks: none.
-- Errors: SP024 backpressure.
create or replace function seapost.bootstrap_leave_room(p_definition_id int)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_limit record;
    v_waiting int;
begin
    for v_limit in
        select b.destination, greatest(1, b.watermark / 2) as share from seapost.backpressure_limit as b
        where b.action <> 'off' and exists (
            select from seapost.delivery_set_member as m
            where m.definition_id = p_definition_id and m.destination = b.destination)
        order by b.destination
    loop
        v_waiting := seapost.destination_backlog(v_limit.destination, v_limit.share);
        if v_waiting >= v_limit.share then
            raise exception using errcode = 'SP024',
                message = format('destination %s has %s deliveries waiting, half of its watermark',
                    v_limit.destination, v_waiting),
                detail = 'the other half is reserved for new events';
        end if;
    end loop;
end $$;
