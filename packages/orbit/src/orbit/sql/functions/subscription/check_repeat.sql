-- Purpose: refuses to repeat the creation of a subscription unless the existing one has the same owner and settings
--   (SUB-21). Without a start, any start matches, since each includes all future results. 0 matches a start that
--   includes the whole retained journal. Another credential learns nothing about the settings.
-- Locks: none
-- Errors: OB018
create or replace function orbit.subscription_check_repeat(
    p_old orbit.event_subscriptions, p_new orbit.event_subscriptions, p_from_sequence bigint
)
returns void
language plpgsql
stable
as $$
declare
    v_different constant text := concat_ws(', ',
        case when p_old.queue_id <> p_new.queue_id then 'queue' end,
        case when p_old.types <> p_new.types then 'types' end,
        case when p_old.from_sequence <> p_from_sequence and (p_from_sequence > 0 or p_old.from_sequence >= (
            select l.retained_from_sequence from orbit.event_stream_locks as l
            where l.namespace_id = p_old.namespace_id)) then 'from_sequence' end,
        case when p_old.max_pending <> p_new.max_pending then 'max_pending' end,
        case when p_old.max_attempts <> p_new.max_attempts then 'max_attempts' end);
begin
    if p_old.owner_credential_id is distinct from p_new.owner_credential_id then
        raise exception using errcode = 'OB018', message = case when exists (
                select from orbit.credentials as o join orbit.credentials as n using (application_id)
                where o.credential_id = p_old.owner_credential_id and n.credential_id = p_new.owner_credential_id
                  and o.created_at < n.created_at
                  and (n.rotated_from = o.credential_id or n.key_scope = coalesce(o.key_scope, o.credential_id)))
            then format('subscription %s belongs to the credential from which this one was rotated; run '
                '`orbit subscriptions rebind %s --credential %s --reason rotation`',
                p_old.name, p_old.subscription_id, p_new.owner_credential_id)
            else format('subscription %s belongs to another credential; rebind it or use another name', p_old.name) end;
    end if;
    if v_different <> '' then
        raise exception using errcode = 'OB018',
            message = format('subscription %s exists, but differs in %s', p_old.name, v_different);
    end if;
end $$;
