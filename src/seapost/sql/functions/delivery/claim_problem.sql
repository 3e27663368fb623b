-- Purpose: what is wrong with the arguments of a claim, or null. To let the planner inline it, the function is one
-- expression with no search_path setting.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_claim_problem(
    p_destination text, p_limit int, p_owner text, p_lease interval, p_suspects boolean, p_first_lane int,
    p_bytes_max bigint, p_run_max int
)
returns text
language sql
immutable
as $$
    select case
        when p_destination is null then 'p_destination must not be null'
        when p_owner is null then 'p_owner must not be null'
        when p_suspects is null then 'p_suspects must not be null'
        when p_limit is null or p_limit not between 1 and 10000 then 'p_limit must be 1 to 10000'
        when p_lease is null or p_lease not between interval '100 milliseconds' and interval '1 day'
            then 'p_lease must be 100 ms to 1 day'
        when p_first_lane is null or p_first_lane not between 0 and 10000 then 'p_first_lane must be 0 to 10000'
        when p_run_max is null or p_run_max < 1 then 'p_run_max must be at least 1'
        when p_bytes_max < 1 then 'p_bytes_max must be at least 1, or null' end
$$;
