-- Purpose: examines a consumer's next 5,000 receipts between `p_after` and `p_before` (null: no limit), deletes those
-- whose event ID and commit are both older than `p_days`, and raises its horizon. Receipts of projections and of events
-- still stored here are kept. `last_seen` is the next cursor, or null at the end (RET-10).
-- Locks: as retention_expiry; the receipts deleted; the horizon row.
-- Errors: as retention_expiry.
create or replace function seapost.retention_expire_receipts_v1(
    p_consumer text, p_days int, p_after uuid, p_before uuid, p_actor text, out deleted bigint, out last_seen uuid
)
returns record
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_expiry constant timestamptz := seapost.retention_expiry(p_days, p_actor);
    v_border constant uuid := least(seapost.archive_border(v_expiry), p_before);
    v_page uuid[];
    v_highest uuid;
begin
    deleted := 0;
    if v_expiry is null or exists (select from seapost.projection_version as v
                                   where coalesce(v.receipt_key, p_consumer) = p_consumer) then
        return;
    end if;
    v_page := array(select i.event_id from seapost.inbox_receipt as i
                    where i.consumer = p_consumer and i.event_id > p_after and i.event_id < v_border
                    order by i.event_id limit 5000);
    last_seen := v_page[5000];
    insert into seapost.receipt_release (consumer, transaction_id) values (p_consumer, pg_current_xact_id());
    with gone as (
        delete from seapost.inbox_receipt as i
        where i.consumer = p_consumer and i.event_id = any (v_page) and i.committed_at < v_expiry
          and not exists (select from seapost.event as e where e.event_id = i.event_id offset 0)
        returning i.event_id)
    select count(*), max(g.event_id::text collate "C")::uuid into deleted, v_highest from gone as g;
    delete from seapost.receipt_release as r where r.consumer = p_consumer;
    if deleted > 0 then
        insert into seapost.inbox_horizon as h (consumer, event_id) values (p_consumer, v_highest)
        on conflict (consumer) do update set event_id = greatest(h.event_id, excluded.event_id);
        perform seapost.audit_append(p_actor, 'retention.expire_receipts',
            format('%s: %s up to %s', p_consumer, deleted, v_highest), null);
    end if;
end $$;
