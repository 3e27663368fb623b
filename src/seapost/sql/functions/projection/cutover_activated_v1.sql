-- Purpose: records that another producer database has activated the cutover's delivery set (AMB-03).
-- Locks: the cutover row.
-- Errors: SP013 the cutover is not waiting for this producer; SP032 wrong phase.
create or replace function seapost.projection_cutover_activated_v1(p_name text, p_token uuid, p_producer text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cutover seapost.projection_cutover;
begin
    v_cutover := seapost.projection_cutover_hold(p_name, p_token, array['switched']);
    if p_producer is null or p_producer <> all (v_cutover.producers) then
        raise exception using errcode = 'SP013',
            message = 'p_producer must be a producer that the cutover is waiting for';
    end if;
    update seapost.projection_cutover as c set activated = array_append(c.activated, p_producer collate "C")
    where c.projection_name = p_name and p_producer <> all (c.activated);
end $$;
