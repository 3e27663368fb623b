-- Purpose: sets the visibility of an application's credentials that subscribe, or both submit and work (AUT-17). `own`
--   also limits the others, except those that only work. It never widens a limited one. A subscription that becomes
--   limited loses the other applications' results that wait in its window; acknowledged deliveries stay as evidence.
--   Returns the IDs of the changed credentials.
-- Locks: the namespace's queues, which keeps subscriptions from being created; each credential, then its
--   subscriptions by ID and their deliveries
-- Errors: OB026 no such application or visibility
create or replace function orbit.admin_state_reach_v1(p_namespace text, p_application text, p_reach text)
returns setof text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_application orbit.applications := orbit.application_named(p_namespace, p_application);
    v_id text;
    v_subscription orbit.event_subscriptions;
    v_deleted integer;
begin
    perform from orbit.queues as q where q.namespace_id = v_application.namespace_id order by q.queue_id for update;
    for v_id in
        select c.credential_id from orbit.credentials as c
        where c.application_id = v_application.application_id
          and not c.own_results and (p_reach = 'own' or not c.all_results)
          and (c.actions && '{events:manage,events:consume}' or c.actions @> '{tasks:create,tasks:work}'
              or p_reach = 'own' and c.actions <> '{tasks:work}')
        order by c.credential_id
    loop
        perform orbit.credential_write_reach(v_id, p_reach);
        return next v_id;
        for v_subscription in
            select * from orbit.event_subscriptions as s
            where p_reach = 'own' and s.owner_credential_id = v_id and s.closed_at is null
            order by s.subscription_id for update
        loop
            update orbit.event_subscriptions as s
            set only_application_id = v_application.application_id, limited_after_sequence = s.cursor_sequence
            where s.subscription_id = v_subscription.subscription_id;
            delete from orbit.event_deliveries as d
            where d.subscription_id = v_subscription.subscription_id and d.state <> 'ACKED'
              and orbit.delivery_is_foreign(d.subscription_id, d.event_id);
            get diagnostics v_deleted = row_count;
            update orbit.event_subscriptions as s set pending_count = s.pending_count - v_deleted
            where s.subscription_id = v_subscription.subscription_id;
        end loop;
    end loop;
end $$;
