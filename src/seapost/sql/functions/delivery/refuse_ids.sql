-- Purpose: raises the error of delivery_checked_ids.
-- Locks: none.
-- Errors: SP013, always.
create or replace function seapost.delivery_refuse_ids()
returns uuid[]
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    raise exception using errcode = 'SP013', message = 'array arguments must have the same length, at most 10000';
end $$;
