-- Purpose: returns a projection table's row count and two sums of row hashes, or nulls if the table does not exist.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_row_sum(p_schema text, p_table text)
returns table (row_count numeric, sum_a numeric, sum_b numeric)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set datestyle = 'ISO, YMD'
set intervalstyle = 'postgres'
set timezone = 'UTC'
set extra_float_digits = 1
set bytea_output = 'hex'
as $$
begin
    if to_regclass(format('%I.%I', p_schema, p_table)) is null then
        return query select null::numeric, null::numeric, null::numeric;
        return;
    end if;
    perform set_config('seapost.proving', 'on', true);  -- for the policy of completeness_watch_v1
    return query execute format(
        'select count(*)::numeric, coalesce(sum(hashtextextended(row(t.*)::text, 1)::numeric), 0),
                coalesce(sum(hashtextextended(row(t.*)::text, 2)::numeric), 0) from %I.%I as t', p_schema, p_table);
    perform set_config('seapost.proving', '', true);
end $$;
