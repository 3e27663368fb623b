-- Purpose: allows one update of a conflict, which records its repair.
-- Locks: none.
-- Errors: 23001.
create or replace function THIS_SCHEMA.guard_conflict()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if old.repaired_at is not null or new.repaired_at is null
        or (to_jsonb(new) - 'repaired_at') is distinct from (to_jsonb(old) - 'repaired_at') then
        raise exception using errcode = '23001',
            message = 'THIS_SCHEMA: a conflict can be updated only once, to record its repair';
    end if;
    return new;
end $$;
