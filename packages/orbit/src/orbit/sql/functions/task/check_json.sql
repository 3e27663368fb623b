-- Purpose: rejects a task input or result that is not exactly one JSON value of at most 1 MiB (SRC-20). The text is
--   validated, never changed, and cast to `json` because `jsonb` rejects \u0000. The server also checks it, including
--   its depth; this check covers every other caller. Called before the first lock.
-- Locks: none
-- Errors: OB026 no text or too large, 22P02 not one JSON value, 54001 nested too deeply
create or replace function orbit.task_check_json(p_member text, p_text text)
returns void
language plpgsql
immutable
as $$
begin
    if p_text is null or octet_length(p_text) > 1048576 then
        raise exception using errcode = 'OB026',
            message = format('%s is required and must be at most 1048576 bytes', p_member);
    end if;
    perform p_text::json;
end $$;
