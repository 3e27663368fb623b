-- Purpose: issues a credential (OPS-07) for all queues of the namespace or for the named ones. It expires after
--   p_expires_in_seconds, or never if that is null. p_reach is `own`, `all` or null (AUT-15).
--   Returns its body as JSON, without the token, which only the caller knows.
-- Locks: the namespace row.
-- Errors: OB006 an unknown queue, OB026 no such application, a value that is not allowed or a visibility that is not
--   stated.
create or replace function orbit.credential_issue_v3(
    p_namespace text, p_application text, p_name text, p_token_sha256 bytea, p_actions text[], p_all_queues boolean,
    p_queues text[], p_expires_in_seconds integer, p_reach text
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_application orbit.applications := orbit.application_named(p_namespace, p_application);
    v_queues text[] := coalesce(p_queues, '{}');
    v_queue_ids text[];
    v_id text;
begin
    if p_all_queues is null or p_all_queues = (cardinality(v_queues) > 0) then
        raise exception using errcode = 'OB026',
            message = 'a credential must specify either all queues or at least one queue name';
    end if;
    if p_expires_in_seconds not between 1 and 315360000 then
        raise exception using errcode = 'OB026', message = 'the credential lifetime must be 1 second to 10 years';
    end if;
    v_queue_ids := array(
        select q.queue_id from unnest(v_queues) with ordinality as s (name, position)
        join orbit.queues as q on q.namespace_id = v_application.namespace_id and q.name = s.name
        group by q.queue_id order by min(s.position));
    if cardinality(v_queue_ids) <> (select count(distinct s.name) from unnest(v_queues) as s (name)) then
        raise exception using errcode = 'OB006', message = 'a named queue does not exist in the namespace';
    end if;
    v_id := orbit.credential_insert(v_application.namespace_id, v_application.application_id, p_name, p_token_sha256,
        p_actions, p_all_queues, v_queue_ids, clock_timestamp() + make_interval(secs => p_expires_in_seconds), null);
    perform orbit.credential_write_reach(v_id, nullif(p_reach, 'own'));
    return orbit.credential_mark(orbit.credential_body(v_id), p_reach = 'own');
end $$;
