-- Purpose: redelivery_end on a dispatcher's own authority, so that views, archives and audits see an ordinary
-- retirement (RTY-06).
-- Locks: those of delivery_own_authority and redelivery_end.
-- Errors: none.
create or replace function seapost.delivery_give_up(
    p_destination text, p_removed uuid[], p_quarantined uuid[], p_case_id text
)
returns uuid[]
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_id constant uuid := seapost.delivery_own_authority(p_destination, p_case_id);
begin
    return seapost.redelivery_end(p_destination, p_removed, p_quarantined, v_id, v_id);
end $$;
