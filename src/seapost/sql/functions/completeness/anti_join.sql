-- Purpose: counts the events that a projection version must apply and has no receipt for (ORD-05 b). Called only if the
-- set digests differ.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_anti_join(p_name text, p_version text, p_key text)
returns bigint
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    if seapost.completeness_candidate(p_name, p_version) is not null then
        return seapost.projection_cutover_rest(p_name, p_version);
    end if;
    return (select count(*) from seapost.projection_source(p_name, p_version) as s
            where not exists (select from seapost.inbox_receipt as i
                              where i.consumer = p_key and i.event_id = s.event_id));
end $$;
