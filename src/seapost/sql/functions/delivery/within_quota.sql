-- Purpose: keeps the first of the chosen rows of each member: as many as `p_numbers` has at its position in
-- `p_members`, or `p_others` for one that is not listed (CLM-01).
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_within_quota(
    p_row_ids tid[], p_members int[], p_numbers int[], p_others int
)
returns tid[]
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as $$
begin
    if not exists (  -- the usual case needs no sort
        select from seapost.delivery_ready as r where r.ctid = any (p_row_ids) group by r.member_id
        having count(*) > coalesce(p_numbers[array_position(p_members, r.member_id)], p_others)) then
        return p_row_ids;
    end if;
    return array(
        select s.row_id
        from (select u.row_id, u.ordinal, r.member_id,
                  row_number() over (partition by r.member_id order by u.ordinal) as place
              from unnest(p_row_ids) with ordinality as u (row_id, ordinal)
              cross join lateral (
                  select r.member_id from seapost.delivery_ready as r where r.ctid = u.row_id limit 1) as r) as s
        where s.place <= coalesce(p_numbers[array_position(p_members, s.member_id)], p_others)
        order by s.ordinal);
end $$;
