-- Purpose: whether the class that `p_fields` describes reads a stored value as the new one. The stored one may lack
-- fields that hold their default, and may have fields that the class ignores. `p_fields` is as in outbox_ingest_v2.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_same_payload(p_stored jsonb, p_new jsonb, p_fields jsonb)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_inner constant jsonb := p_fields -> 'in';
    v_defaulted constant jsonb := p_fields -> 'defaulted';
    v_declared constant jsonb := p_fields -> 'declared';
begin
    if p_stored = p_new then
        return true;
    elsif p_fields is null or jsonb_typeof(p_stored) <> jsonb_typeof(p_new) then
        return false;
    elsif jsonb_typeof(p_new) = 'array' then
        return jsonb_array_length(p_stored) = jsonb_array_length(p_new) and not exists (
            select from rows from (jsonb_array_elements(p_stored), jsonb_array_elements(p_new))
                with ordinality as i (stored, new, place)
            where not seapost.outbox_same_payload(i.stored, i.new, v_inner -> (i.place - 1)::text));
    elsif jsonb_typeof(p_new) = 'object' then
        return not exists (
            select from jsonb_each(p_stored) as s full join jsonb_each(p_new) as n on n.key = s.key
            where case when s.key is null then v_defaulted ? n.key
                       when n.key is null then not v_declared ? s.key
                       else seapost.outbox_same_payload(s.value, n.value, v_inner -> n.key) end is not true);
    end if;
    return false;
end $$;
