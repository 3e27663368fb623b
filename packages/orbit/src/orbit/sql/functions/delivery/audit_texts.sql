-- Purpose: a claim or a batch of ACKs writes an audit row for each delivery (AUD-07), and most of those rows' text is
--   the same. This builds the shared pieces once, and the caller concatenates them with each delivery's own values:
--   [1] is the prefix of the audit IDs. The others are fragments of the JSON detail. [2] opens it with the subscription
--   ID, and the delivery ID follows. [3] ends a claim's detail with the connection ID and the lease's deadline. [4]
--   follows the deadline in an ACK's detail: it adds the connection ID, and the value of `late` comes next.
--   Generated IDs need no JSON escaping, but the connection ID is an argument, so it is escaped. Written in PL/pgSQL
--   because a SQL function would be planned on every call.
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
