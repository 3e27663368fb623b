-- Purpose: a page of the tasks of the credential's application, in queues of its scope (TSK-16). A customer gets
--   no reasons (AUT-19).
-- Locks: none
-- Errors: OB001..OB006
create or replace function orbit.task_list_v1(
    p_token_sha256 bytea, p_queue text, p_states text[], p_limit integer, p_after_created_at timestamptz,
    p_after_id text
)
returns table (created_at timestamptz, task_id text, body text)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'tasks:read');
begin
    if p_queue is not null then
        perform orbit.access_queue_named(v_credential, p_queue);
    end if;
    return query select p.created_at, p.task_id, case
        when v_credential.own_results then orbit.task_summary(orbit.task_read(v_credential, p.task_id)) else p.body end
    from orbit.task_page(array[v_credential.application_id::text], array(
        select q.queue_id::text from orbit.queues as q
        where q.namespace_id = v_credential.namespace_id and orbit.access_queue_in_scope(v_credential, q.queue_id)
          and (p_queue is null or q.name = p_queue)), p_states, p_limit, p_after_created_at, p_after_id) as p;
end $$;
