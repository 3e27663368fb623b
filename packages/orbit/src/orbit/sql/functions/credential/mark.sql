-- Purpose: if p_own_results, limits a credential that this transaction has issued. Refuses it if it would see another
--   application, or be seen by one, although no operator has said so (AUT-16). Takes and returns its body.
-- Locks: the credential; the namespace row, so that concurrent issues see each other.
-- Errors: OB026.
create or replace function orbit.credential_mark(p_body text, p_own_results boolean)
returns text
language plpgsql
as $$
declare
    v_new orbit.credentials;
    v_namespace text;
    v_open record;
begin
    perform orbit.credential_write_reach(p_body::json ->> 'credential_id', case when p_own_results then 'own' end);
    select c.* into v_new from orbit.credentials as c where c.credential_id = p_body::json ->> 'credential_id';
    select n.name into v_namespace from orbit.namespaces as n
    where n.namespace_id = v_new.namespace_id for no key update;
    select min(u.queue) as queue, bool_or(u.credential_id = v_new.credential_id) as has_new,
        string_agg(distinct u.application, ', ') filter (where u.credential_id <> v_new.credential_id) as earlier
    into v_open from orbit.credential_unstated() as u
    where u.namespace = v_namespace and orbit.access_queue_in_scope(v_new, u.queue_id)
      and (u.credential_id = v_new.credential_id or 'tasks:create' = any (v_new.actions));
    if v_open.queue is not null then
        raise exception using errcode = 'OB026', message = concat(
            format('applications would share queue %s, so say whose tasks and results each reaches.', v_open.queue),
            ' For ' || v_open.earlier || ', run `orbit credentials reach --namespace ' || v_namespace
                || '` with --all-results APPLICATION if it is yours, or --own-results APPLICATION for a customer.',
            case when v_open.has_new then ' Repeat this command with --own-results for a customer, or --all-results.'
            end);
    end if;
    return left(p_body, -1) || case when v_new.own_results then ',"own_results":true}'
        when v_new.all_results then ',"all_results":true}' else '}' end;
end $$;
