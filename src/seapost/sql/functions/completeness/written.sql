-- Purpose: checks append-only rows against the count and hash sum recorded when they were inserted. Returns
-- `not_counted` for rows that predate those checksums.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_written(
    p_fact text, p_key text, p_is_counted boolean, p_count bigint, p_sum numeric
)
returns text
language sql
stable
parallel safe
set search_path = pg_catalog, pg_temp
as $$
    select case
        when p_is_counted
             and (coalesce(sum(s.row_count), 0), coalesce(sum(s.hash_sum), 0)) = (p_count, coalesce(p_sum, 0))
            then 'as_written'
        when not p_is_counted and count(*) = 0 then 'not_counted'
        else 'altered' end
    from seapost.projection_written_sum as s
    where s.fact = p_fact and s.fact_key = p_key
$$;
