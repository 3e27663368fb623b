-- Purpose: locks and returns the cutover row for one step, after checking its token and phase.
-- Locks: the cutover row, to the end of the transaction.
-- Errors: SP032 no cutover has this token, or the step is not allowed in its phase.
create or replace function seapost.projection_cutover_hold(p_name text, p_token uuid, p_phases text[])
returns seapost.projection_cutover
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cutover seapost.projection_cutover;
begin
    select c.* into v_cutover from seapost.projection_cutover as c
    where c.projection_name = p_name and c.token = p_token for update;
    if not found then
        raise exception using errcode = 'SP032', message = 'the projection has no such cutover';
    end if;
    if v_cutover.phase <> all (p_phases) then
        raise exception using errcode = 'SP032', message = 'this step is not allowed in the current cutover phase',
            detail = format('phase %s', v_cutover.phase);
    end if;
    return v_cutover;
end $$;
