-- Purpose: computes once the text that the audit rows of one claim or ACK batch share (AUD-07): [1] the prefix of the
--   audit IDs; [2] the detail up to the delivery ID; [3] for a claim, the detail after the attempts; [4] for an ACK,
--   the detail from the deadline to the value of `late`. Generated IDs need no escaping, but the connection ID is an
--   argument. Written in PL/pgSQL because a SQL function would be planned on every call.
-- Locks: none
-- Errors: none
create or replace function orbit.delivery_audit_texts(
    p_subscription_id text, p_connection_id text, p_now timestamptz, p_until timestamptz
)
returns text[]
language plpgsql
volatile
as $$
begin
    return array[orbit.id_prefix('audit', p_now),
        '{"subscription_id":' || to_json(p_subscription_id)::text || ',"delivery_id":"',
        ',"connection_id":' || to_json(p_connection_id)::text
        || ',"lease_expires_at":"' || orbit.time_text(p_until) || '"}',
        '","ack_connection_id":' || to_json(p_connection_id)::text || ',"late":'];
end $$;
