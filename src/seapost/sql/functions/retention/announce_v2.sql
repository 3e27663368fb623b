-- Purpose: records in an outbox that a consumer's horizon has reached an event or, without `p_is_reached`, is about to.
-- From then on, nothing at or below it is queued for that consumer. Returns false, and records nothing, if the horizon
-- has yet to move and such an event is still undelivered. `p_is_local` is as in retention_holders_v2 (RET-10).
-- Locks: the advisory lock "retention hold", which excludes redelivery batches; the row written.
-- Errors: SP012 wrong isolation level.
create or replace function seapost.retention_announce_v2(
    p_consumer text, p_event_id uuid, p_is_reached boolean, p_is_local boolean
)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012',
            message = 'a horizon must be announced in a READ COMMITTED transaction';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.retention.hold', 0));
    if not p_is_reached and exists (select from seapost.retention_holders_v2(p_event_id, null, p_is_local) as h
                                    where h.consumer = p_consumer) then
        return false;
    end if;
    insert into seapost.consumer_horizon as h (consumer, event_id) values (p_consumer, p_event_id)
    on conflict (consumer) do update set event_id = excluded.event_id where h.event_id < excluded.event_id;
    perform seapost.durability_barrier();
    return true;
end $$;
