-- Purpose: negative acknowledgement (LSE-31). Ends a lease now, as its expiry would: `PENDING` after the backoff, or
--   `EXPIRED` if the budget is used up. Only the newest proof is accepted, and it stays valid for a late ACK. A
--   repeated call changes nothing. Returns null, or an error code.
-- Locks: subscription row, then the delivery (LCK-04). The time is read after the lock (LSE-28).
-- Errors: OB001..OB004, OB016, OB005, OB017
create or replace function orbit.delivery_release_v1(
    p_token_sha256 bytea, p_subscription_id text, p_delivery_id text, p_lease_epoch bigint, p_secret_sha256 bytea
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'events:consume');
    v_subscription orbit.event_subscriptions;
    v_delivery orbit.event_deliveries;
    v_now timestamptz;
begin
    select * into v_subscription from orbit.event_subscriptions as s
    where s.subscription_id = p_subscription_id for update;
    perform orbit.subscription_check(v_credential, v_subscription, p_subscription_id);
    select * into v_delivery from orbit.event_deliveries as d where d.delivery_id = p_delivery_id;
    if v_delivery.subscription_id is distinct from p_subscription_id then
        return 'DELIVERY_NOT_FOUND';
    end if;
    if not orbit.secret_equals(p_secret_sha256, v_delivery.lease_secret_sha256)
        or v_delivery.lease_epoch is distinct from p_lease_epoch or v_delivery.state = 'ACKED' then
        return 'DELIVERY_LEASE_LOST';
    end if;
    if v_delivery.state <> 'LEASED' then
        return null;
    end if;
    v_now := clock_timestamp();
    update orbit.event_deliveries as d
    set state = case when d.attempts >= d.attempt_budget then 'EXPIRED' else 'PENDING' end,
        available_at = case when d.attempts >= d.attempt_budget then d.available_at
                            else v_now + make_interval(secs => orbit.delivery_backoff_seconds(d.attempts)) end,
        revision = d.revision + 1, updated_at = v_now
    where d.delivery_id = p_delivery_id;
    insert into orbit.audit_log (
        audit_id, namespace_id, credential_id, action, resource_type, resource_id, detail_json, created_at)
    select orbit.id_new('audit'), v_subscription.namespace_id, v_credential.credential_id, 'event.delivery.released',
        'event_delivery', p_delivery_id, row_to_json(d)::text, v_now
    from (select v_delivery.subscription_id, v_delivery.delivery_id, v_delivery.event_id, v_delivery.event_sequence,
        v_delivery.lease_epoch, v_delivery.attempts, v_delivery.lease_connection_id as connection_id,
        orbit.time_text(v_delivery.lease_expires_at) as lease_expires_at) as d;
    return null;
end $$;
