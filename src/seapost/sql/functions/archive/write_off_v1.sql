-- Purpose: declares a sealed archive lost. Its events that are still stored count as not archived, so they are exported
-- again before any purge. Returns the number of its events that were already purged; their index rows stay. Idempotent
-- (RET-05).
-- Locks: the advisory lock "retention hold", which serializes it with purges; the archive's row; the index rows
-- deleted.
-- Errors: SP012 wrong isolation level; SP013 invalid argument; SP051 the archive is unsealed or does not exist.
create or replace function seapost.archive_write_off_v1(p_source_id text, p_reason text, p_actor text)
returns bigint
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_archive seapost.archive;
    v_stored bigint;
begin
    perform seapost.audit_check_actor(p_actor);
    if (length(p_reason) between 1 and 300) is not true then
        raise exception using errcode = 'SP013', message = 'p_reason must have 1 to 300 characters';
    elsif current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012',
            message = 'an archive must be written off in a READ COMMITTED transaction';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.retention.hold', 0));
    select a.* into v_archive from seapost.archive as a
    where a.source_id = p_source_id and a.sealed_at is not null for update;
    if not found then
        raise exception using errcode = 'SP051',
            message = format('archive %s does not exist or is not sealed', left(p_source_id, 100));
    elsif v_archive.written_off_at is not null then
        return v_archive.lost_count;
    end if;
    insert into seapost.receipt_release (consumer, transaction_id) values ('', pg_current_xact_id());
    execute format('delete from seapost.archived_event as m using seapost.archive_file as f, seapost.%I as e
        where f.archive_id = $1 and m.event_id between f.first_event_id and f.last_event_id and m.archive_id = $1
          and e.event_id = m.event_id', v_archive.source_kind) using v_archive.archive_id;
    get diagnostics v_stored = row_count;
    delete from seapost.receipt_release as r where r.consumer = '';
    update seapost.archive as a set written_off_at = seapost.clock_now(), lost_count = a.member_count - v_stored
    where a.archive_id = v_archive.archive_id;
    perform seapost.audit_append(p_actor, 'archive.write_off', format('%s: %s events lost, %s to export again: %s',
        p_source_id, v_archive.member_count - v_stored, v_stored, p_reason), v_archive.manifest_digest);
    return v_archive.member_count - v_stored;
end $$;
