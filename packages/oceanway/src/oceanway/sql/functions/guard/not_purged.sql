-- Purpose: rejects a row of a purged run or attempt, which could no longer be compared with the first one. The trigger
--   argument names the column that holds the key.
-- Locks: none.
-- Errors: OW005 the run was purged.
create or replace function THIS_SCHEMA.guard_not_purged()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_key text;
begin
    case tg_argv[0]
        when 'run_id' then v_key := new.run_id;
        when 'execution_attempt_id' then v_key := new.execution_attempt_id;
    end case;
    if exists (select from THIS_SCHEMA.purged as p where p.key = v_key) then
        raise exception using errcode = 'OW005', message = 'the run was archived and purged, and can no longer change';
    end if;
    return null;
end $$;
