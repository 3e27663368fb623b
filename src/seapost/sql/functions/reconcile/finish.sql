-- Purpose: releases the destination of a reconcile job that has compared everything, and records the newest receipt
-- that the consumer still had, for dispatchers to check. Returns false while a suspended destination has leases,
-- because their deliveries could overtake the queued ones.
-- Locks: those of delivery_recover_v2 and reconcile_release.
-- Errors: none.
create or replace function seapost.reconcile_finish(p_job seapost.redelivery_job)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_destination constant text := p_job.selection ->> 'destination';
begin
    if p_job.selection - 'destination' <> '{}' or p_job.preview -> 'problems' ? 'unreadable' then
        return true;
    end if;
    if exists (select from seapost.destination_setting as s join seapost.delivery_lease as l
                   on l.destination = s.destination
               where s.destination = v_destination and s.ordered and s.receipts_lost_at is not null) then
        perform seapost.delivery_recover_v2(10000, '0', null);  -- the dispatcher may have died
        return false;
    end if;
    perform seapost.reconcile_release(v_destination, p_job.as_of);
    insert into seapost.latest_receipt (acknowledged_at, event_id, member_id, is_repeat, destination, event_digest,
        receipt_digest, receipt_ref)
    select p_job.as_of, r."eventId", r."memberId", true, v_destination, decode(r."eventDigest", 'hex'),
        decode(r."digest", 'hex'), r."ref"
    from jsonb_to_record(p_job.preview -> 'latestReceipt') as r ("eventId" uuid, "memberId" int, "eventDigest" text,
        "digest" text, "ref" text)
    where r."eventId" is not null;
    return true;
end $$;
