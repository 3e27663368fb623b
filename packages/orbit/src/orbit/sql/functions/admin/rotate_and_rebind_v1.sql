-- Purpose: rotates a credential and moves its open subscriptions to the successor, in one transaction (P6-02).
-- Locks: the old credential, then its subscriptions by ID
-- Errors: OB026
create or replace function orbit.admin_rotate_and_rebind_v1(
    p_credential_id text, p_token_sha256 bytea, p_grace_seconds integer
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_body jsonb := orbit.credential_rotate_v1(p_credential_id, p_token_sha256, p_grace_seconds);
    v_subscription orbit.event_subscriptions;
    v_moved text[] := '{}';
begin
    for v_subscription in
        select * from orbit.event_subscriptions as s
        where s.owner_credential_id = p_credential_id and s.closed_at is null order by s.subscription_id for update
    loop
        perform orbit.subscription_rebind(null, v_subscription, v_body ->> 'credential_id', 'credential rotation');
        v_moved := v_moved || v_subscription.subscription_id::text;
    end loop;
    return v_body || jsonb_build_object('subscriptions', v_moved);
end $$;
