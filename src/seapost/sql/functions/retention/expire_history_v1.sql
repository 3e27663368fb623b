-- Purpose: examines the next 5,000 purged events older than `p_days`. For those that were not delivered within that
-- time, it deletes the index rows, generations and resolved quarantine records, and raises the outbox horizon. Their
-- archives stay registered. A database with projections keeps its index, which their proofs need. `last_seen` is the
-- next cursor, or null at the end. Their ingested message IDs and stream manifests expire with them (RET-12).
-- Locks: the advisory lock "projection register"; as retention_expiry; the rows deleted; the horizon row.
-- Errors: as retention_expiry.
create or replace function seapost.retention_expire_history_v1(
    p_days int, p_after uuid, p_actor text, out deleted bigint, out last_seen uuid
)
returns record
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_expiry timestamptz;
    v_border uuid;
    v_ids uuid[];
begin
    deleted := 0;
    perform pg_advisory_xact_lock(hashtextextended('seapost.projection.register', 0));
    v_expiry := seapost.retention_expiry(p_days, p_actor);
    delete from seapost.latest_receipt as r  -- the consumer's copy may expire, which would look like a restore
    where r.event_id < seapost.archive_border(seapost.clock_now() - (p_days - 1) * interval '24 hours')
      and (r.is_repeat or r.acknowledged_at < seapost.clock_now() - (p_days - 1) * interval '24 hours');
    delete from seapost.late_delivery as l
    where l.delivered_at < v_expiry and p_after = '00000000-0000-0000-0000-000000000000';
    perform seapost.stream_expire();
    if v_expiry is null or exists (select from seapost.projection_version) then
        return;
    end if;
    v_border := least(seapost.archive_border(v_expiry), (  -- deletion does not wait for the floor
        select f.floor from seapost.source_floor as f
        where f.source_kind = 'event' and not exists (select from seapost.archive as a where a.archive_id = 0)));
    v_ids := array(select a.event_id from seapost.archived_event as a
                   where a.event_id > p_after and a.event_id < v_border order by 1 limit 5000);
    last_seen := v_ids[5000];
    v_ids := array(
        select u.id from unnest(v_ids) as u (id)
        where not exists (select from seapost.event as e where e.event_id = u.id offset 0)
          and not exists (select from seapost.late_delivery as l where l.event_id = u.id offset 0)
          and not exists (select from seapost.bootstrap_row as b where b.event_id = u.id)
          and not exists (select from seapost.redelivery_envelope as x where x.event_id = u.id offset 0)
          and not exists (select from seapost.delivery_attempt_start as s where s.event_id = u.id offset 0)
          and not exists (select from seapost.delivery_generation as g
                          where g.event_id = u.id and g.finished_at >= v_expiry offset 0)
        order by u.id);
    deleted := cardinality(v_ids);
    if deleted = 0 then
        return;
    end if;
    insert into seapost.receipt_release (consumer, transaction_id) values ('', pg_current_xact_id());
    delete from seapost.delivery_quarantine as q where q.event_id = any (v_ids);
    delete from seapost.delivery_generation as g where g.event_id = any (v_ids);
    delete from seapost.kept_delay as y where y.event_id = any (v_ids);
    delete from seapost.cancellation as c where c.event_id = any (v_ids);
    delete from seapost.stream_cancellation as c where c.event_id = any (v_ids);
    delete from seapost.ingested_message as m where m.event_id = any (v_ids);
    delete from seapost.aggregate_revision as r using seapost.archived_event as a, seapost.archived_kind as k
    where a.event_id = any (v_ids) and a.archive_id = 0 and k.kind_id = a.kind_id
      and (r.producer, r.aggregate_kind, r.aggregate_id, r.aggregate_revision, r.event_id)
        = (k.producer, k.aggregate_kind, a.aggregate_id, a.aggregate_revision, a.event_id);
    delete from seapost.archived_event as a where a.event_id = any (v_ids);
    delete from seapost.receipt_release as r where r.consumer = '';
    insert into seapost.outbox_horizon as h (event_id) values (v_ids[deleted])
    on conflict (only_row) do update set event_id = greatest(h.event_id, excluded.event_id);
    perform seapost.stream_expire();
    perform seapost.audit_append(p_actor, 'retention.expire_history',
        format('%s events up to %s', deleted, v_ids[deleted]), null);
end $$;
