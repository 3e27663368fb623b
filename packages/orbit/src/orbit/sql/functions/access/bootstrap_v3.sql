-- Purpose: creates the namespace (with its stream row), application and queues if they are missing, and issues a new
--   credential for these queues (OPS-01) with exactly the given actions (AUT-07). Existing credentials are never
--   changed (AUT-08). Sets the limit of open tasks if one is given. p_reach is `own`, `all` or null (AUT-15).
--   Returns JSON without the token.
-- Locks: unique keys of the created objects; the quota row if a limit is given; the namespace row.
-- Errors: OB026 a name, an action, the limit, or a visibility that is not stated.
create or replace function orbit.access_bootstrap_v3(
    p_namespace text, p_application text, p_queues text[], p_credential_name text, p_token_sha256 bytea,
    p_actions text[], p_max_open_tasks integer, p_reach text
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_namespace_id text := orbit.namespace_ensure(p_namespace);
    v_application_id text := orbit.application_ensure(v_namespace_id, p_application);
    v_queue text;
    v_queue_id text;
    v_queue_ids text[] := '{}';
    v_credential_id text;
begin
    if p_queues is null or cardinality(p_queues) = 0 then
        raise exception using errcode = 'OB026', message = 'at least one queue is required';
    end if;
    foreach v_queue in array p_queues loop
        v_queue_id := (orbit.queue_ensure(v_namespace_id, v_queue, null, null)).queue_id;
        if v_queue_id <> all (v_queue_ids) then
            v_queue_ids := v_queue_ids || v_queue_id;
        end if;
    end loop;
    if p_max_open_tasks is not null then
        perform orbit.quota_set(v_namespace_id, v_application_id, p_max_open_tasks);
    end if;
    v_credential_id := orbit.credential_insert(v_namespace_id, v_application_id, p_credential_name, p_token_sha256,
        p_actions, false, v_queue_ids, null, null);
    perform orbit.credential_write_reach(v_credential_id, nullif(p_reach, 'own'));
    return orbit.credential_mark((
        select row_to_json(b)::text
        from (select c.namespace_id, c.application_id, c.queues, c.credential_id, c.actions
              from json_to_record(orbit.credential_body(v_credential_id)::json)
                  as c (namespace_id text, application_id text, queues json, credential_id text, actions json)) as b),
        p_reach = 'own');
end $$;
