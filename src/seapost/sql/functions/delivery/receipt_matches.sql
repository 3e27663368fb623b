-- Purpose: whether a receipt is for exactly this event, destination, consumer and projection (PUB-06, DLV-07, SET-11).
-- The expected values come from the event and its stored route, never from the receipt. To let the planner inline it,
-- the function is one expression with qualified names and no search_path setting.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_receipt_matches(
    p_receipt jsonb, p_event_id uuid, p_event_digest bytea, p_destination text, p_consumer_name text,
    p_projection_name text, p_projection_version text
)
returns boolean
language sql
immutable
as $$
    select p_receipt ->> 'eventId' = p_event_id::text
       and p_receipt ->> 'eventEnvelopeSha256' = pg_catalog.encode(p_event_digest, 'hex')
       and p_receipt ->> 'eventEnvelopeDigestAlgorithmVersion' = 'jcs-sha256-v1'
       and p_receipt ->> 'destination' = p_destination
       and p_receipt ->> 'consumerName' = p_consumer_name
       and p_receipt ->> 'projectionName' is not distinct from p_projection_name
       and p_receipt ->> 'projectionVersion' is not distinct from p_projection_version
$$;
