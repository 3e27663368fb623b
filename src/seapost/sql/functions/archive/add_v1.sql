-- Purpose: registers a durably written archive file and its events. Each event must match its stored digest, be
-- acknowledged or retired at every destination, and be in no other archive. Files and events must be in event ID order.
-- Locks: the archive's row; the advisory lock "archive kind"; the rows inserted, in event order.
-- Errors: SP013 invalid argument; SP050 an event differs, is unfinished or is in another archive; SP051 the archive is
-- sealed, or another export has advanced it.
create or replace function seapost.archive_add_v1(
    p_archive_id int, p_number int, p_name text, p_bytes bigint, p_digest bytea, p_event_ids uuid[],
    p_event_digests bytea[]
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
#variable_conflict use_column
declare
    v_archive seapost.archive;
    v_definitions int[];
    v_size constant int := cardinality(p_event_ids);
    v_right int;
    v_new int;
begin
    if v_size is null or v_size not between 1 and 10000 or cardinality(p_event_digests) is distinct from v_size
       or p_event_ids is distinct from (
           select array_agg(distinct u.id order by u.id) from unnest(p_event_ids) as u (id)) then
        raise exception using errcode = 'SP013',
            message = 'p_event_ids must have 1 to 10000 IDs in ascending order, and '
                'p_event_digests one digest for each';
    end if;
    select a.* into v_archive from seapost.archive as a where a.archive_id = p_archive_id for update;
    if v_archive.sealed_at is not null or v_archive.archive_id is null or exists (
            select from seapost.archive_file as f where f.archive_id = p_archive_id
              and (f.file_number >= p_number or f.last_event_id >= p_event_ids[1]))
       or (p_number > 1 and not exists (select from seapost.archive_file as f
              where f.archive_id = p_archive_id and f.file_number = p_number - 1)) then
        raise exception using errcode = 'SP051', message = 'the archive is sealed, or another export has advanced it';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.archive.kind', 0));
    with found as materialized (
        select * from seapost.archive_found(v_archive.source_kind, p_event_ids, p_event_digests)),
    wanted as materialized (
        select distinct f.producer, f.event_type, f.schema_version, f.aggregate_kind from found as f),
    known as materialized (
        select k.* from seapost.archived_kind as k join wanted as w
            on (w.producer, w.event_type, w.schema_version, w.aggregate_kind)
            = (k.producer, k.event_type, k.schema_version, k.aggregate_kind)),
    made as (
        insert into seapost.archived_kind (producer, event_type, schema_version, aggregate_kind)
        select w.* from wanted as w
        except select k.producer, k.event_type, k.schema_version, k.aggregate_kind from known as k
        returning *),
    registered as (
        insert into seapost.archived_event (event_id, aggregate_revision, archive_id, kind_id, digest, aggregate_id)
        select f.event_id, f.aggregate_revision, p_archive_id, k.kind_id, f.digest, f.aggregate_id
        from found as f
        join (select * from known union all select * from made) as k
            on (k.producer, k.event_type, k.schema_version, k.aggregate_kind)
            = (f.producer, f.event_type, f.schema_version, f.aggregate_kind)
        order by f.event_id
        on conflict (event_id) do nothing returning 1)
    select (select count(*) from found), (select count(*) from registered),
           (select coalesce(array_agg(distinct f.definition_id) filter (where f.definition_id is not null), '{}')
            from found as f)
    into v_right, v_new, v_definitions;
    if v_right <> v_size or v_new < v_size and v_size <> (
            select count(*) from unnest(p_event_ids, p_event_digests) as g (event_id, digest)
            join seapost.archived_event as m on m.event_id = g.event_id and m.digest = g.digest
                and m.archive_id = p_archive_id) then
        raise exception using errcode = 'SP050',
            message = 'an event in the file differs from the stored one, has unfinished '
                'deliveries or is in another archive',
            detail = format('file %s of archive %s', p_name, v_archive.source_id);
    end if;
    insert into seapost.archive_file (archive_id, file_number, name, byte_count, file_digest, member_count,
        first_event_id, last_event_id, definition_ids)
    values (p_archive_id, p_number, p_name, p_bytes, p_digest, v_size, p_event_ids[1], p_event_ids[v_size],
        v_definitions);
    update seapost.archive as a set registered_count = a.registered_count + v_new where a.archive_id = p_archive_id;
end $$;
