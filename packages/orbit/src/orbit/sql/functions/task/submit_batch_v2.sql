-- Purpose: submits up to 64 tasks in one transaction and returns one row per item, in order (TSK-11). A batch of new
--   tasks without start times is written as a whole. In any other, each item runs in a subtransaction, so a rejected
--   one writes nothing and leaves its key unused. PostgreSQL caches 64 subtransaction IDs per session.
-- Locks: as task_submit_v2, item by item. Requests that share keys in a different order can deadlock; the server
--   repeats the aborted one (LCK-11).
-- Errors: OB001..OB004, OB026 batch size; a refused item is a row with its SQLSTATE and message
create or replace function orbit.task_submit_batch_v2(
    p_token_sha256 bytea, p_queues text[], p_inputs_json text[], p_effect_policies text[], p_max_attempts integer[],
    p_idempotency_keys text[], p_requests_sha256 text[], p_starts_at timestamptz[]
)
returns table (response_json text, replayed boolean, error_state text, error_message text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'tasks:create');
    v_bodies text[];
begin
    if coalesce(cardinality(p_queues), 0) not between 1 and 64 then
        raise exception using errcode = 'OB026', message = 'items must have 1 to 64 elements';
    end if;
    if coalesce(cardinality(array_remove(p_starts_at, null)), 0) = 0 then
        v_bodies := orbit.task_submit_new(v_credential, p_queues, p_inputs_json, p_effect_policies, p_max_attempts,
            p_idempotency_keys, p_requests_sha256);
    end if;
    if v_bodies is not null then
        return query select unnest(v_bodies), false, null::text, null::text;
        return;
    end if;
    for v_item in 1 .. cardinality(p_queues) loop
        begin
            return query select s.response_json, s.replayed, null::text, null::text
                from orbit.task_submit_v2(p_token_sha256, p_queues[v_item], p_inputs_json[v_item],
                    p_effect_policies[v_item], p_max_attempts[v_item], p_idempotency_keys[v_item],
                    p_requests_sha256[v_item], p_starts_at[v_item]) as s;
        exception when sqlstate 'OB000' then  -- the whole class
            return query select null::text, false, sqlstate, sqlerrm;
        end;
    end loop;
end $$;
