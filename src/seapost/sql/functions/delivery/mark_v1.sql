-- Purpose: says whether the function of a leased delivery with one attempt has started. A start counts as its failure
-- in advance, so the attempt is used however the lease ends; null changes no count. From now on the delivery is not
-- alone in its batch, so that the loss of its lease counts nothing. Returns false if the lease is lost (DLV-27).
-- Locks: the delivery_lease row.
-- Errors: none.
create or replace function seapost.delivery_mark_v1(
    p_destination text, p_event_id uuid, p_attempt_id bigint, p_token uuid, p_is_started boolean
)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
begin
    update seapost.delivery_lease as l
    set failure_count = coalesce(p_is_started::int, l.failure_count), company = greatest(l.company, 2)
    where l.event_id = p_event_id and l.destination = p_destination
      and l.attempt_id = p_attempt_id and l.token = p_token;
    return found;
end $$;
