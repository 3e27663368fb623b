-- Purpose: deletes finished events, given in ID order, and their error text. Each leaves the index row of a purged
-- event, in archive 0, which is named `deleted` and was never readable. So repeats are still recognized, and whatever
-- needs the event fails as it does for a lost archive.
-- Locks: SHARE ROW EXCLUSIVE on a partition, once and for at most 100 ms of waiting; the advisory lock "archive kind";
-- the rows deleted.
-- Errors: 55P03 lock timeout: try again.
create or replace function seapost.retention_erase(p_ids uuid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set lock_timeout = '100ms'
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_last constant uuid := p_ids[cardinality(p_ids)];
    v_name text;
begin
    for v_name in select p.partition_name from seapost.retention_partitions('event') as p
        where coalesce(p.low <= v_last, true) and coalesce(p.high > p_ids[1], true) and not exists (
            select from pg_trigger as t
            where t.tgname = 'recognise' and t.tgrelid = format('seapost.%I', p.partition_name)::regclass) loop
        execute format('create trigger recognise before insert on seapost.%I for each row '
            'execute function seapost.retention_recognise(%L)', v_name, 'live');
    end loop;
    perform pg_advisory_xact_lock(hashtextextended('seapost.archive.kind', 0));
    insert into seapost.archive as a (archive_id, source_kind, source_id, location, started_at, sealed_at, member_count,
        source_digest, manifest, written_off_at, lost_count) overriding system value
    values (0, 'event', 'deleted', 'deleted:', v_now, v_now, 0, sha256(''), 'deleted', v_now, cardinality(p_ids))
    on conflict (archive_id) do update set lost_count = a.lost_count + excluded.lost_count;
    insert into seapost.receipt_release (consumer, transaction_id) values ('', pg_current_xact_id());
    delete from seapost.archived_event as t using seapost.archive as a  -- of an export that was never finished
    where t.event_id = any (p_ids) and a.archive_id = t.archive_id and a.sealed_at is null;
    with found as materialized (
        select e.event_id, e.aggregate_revision, e.digest, e.aggregate_id, e.event_type, e.schema_version,
            e.aggregate_kind, coalesce(convert_from(e.envelope, 'UTF8')::json ->> 'producer', '') as producer
        from seapost.event as e where e.event_id = any (p_ids)),
    made as (
        insert into seapost.archived_kind (producer, event_type, schema_version, aggregate_kind)
        select f.producer, f.event_type, f.schema_version, f.aggregate_kind from found as f
        except select k.producer, k.event_type, k.schema_version, k.aggregate_kind from seapost.archived_kind as k
        returning *)
    insert into seapost.archived_event (event_id, aggregate_revision, archive_id, kind_id, digest, aggregate_id)
    select f.event_id, f.aggregate_revision, 0, k.kind_id, f.digest, f.aggregate_id
    from found as f
    join (select * from seapost.archived_kind union all select * from made) as k
        on (k.producer, k.event_type, k.schema_version, k.aggregate_kind)
        = (f.producer, f.event_type, f.schema_version, f.aggregate_kind)
    order by f.event_id
    on conflict (event_id) do nothing;
    insert into seapost.late_delivery (event_id, delivered_at, member_id)
    select l.* from seapost.retention_late(seapost.retention_border(
        greatest(seapost.retention_moment(p_ids[1]) - interval '1 second', 'epoch')), v_last) as l
    where l.event_id in (select unnest(p_ids)) on conflict do nothing;
    update seapost.delivery_quarantine as q set error_ref = null
    where q.event_id = any (p_ids) and q.error_ref is not null;
    foreach v_name in array seapost.retention_tables('event') loop
        execute format('delete from seapost.%I as s where s.event_id = any ($1)', v_name) using p_ids;
    end loop;
    delete from seapost.task_result as r where r.event_id = any (p_ids);
    delete from seapost.task_place as p where p.event_id = any (p_ids);
    delete from seapost.task_cancellation as c where c.event_id = any (p_ids);
    delete from seapost.last_attempt as m where m.event_id = any (p_ids);
    delete from seapost.named_event as n where n.event_id = any (p_ids);
    delete from seapost.schedule_tick as k where k.event_id = any (p_ids);
    delete from seapost.retention_stay as s where s.source_kind = 'event' and s.event_id = any (p_ids);
    delete from seapost.receipt_release as r where r.consumer = '';
end $$;
