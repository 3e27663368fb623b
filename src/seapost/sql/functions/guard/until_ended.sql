-- Purpose: allows updates only to the columns named in the trigger arguments, and only while the first of them is null.
-- Only retention deletes rows.
-- Locks: none.
-- Errors: SP020.
create or replace function seapost.guard_until_ended()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if tg_op = 'DELETE' and seapost.guard_is_expiring() then
        return old;
    elsif tg_op = 'DELETE' or to_jsonb(old) ->> tg_argv[0] is not null
       or to_jsonb(new) - tg_argv <> to_jsonb(old) - tg_argv then
        raise exception using errcode = 'SP020', message = format('%s of %s is forbidden', lower(tg_op), tg_table_name);
    end if;
    return new;
end $$;
