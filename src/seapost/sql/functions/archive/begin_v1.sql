-- Purpose: creates an archive, or returns the unsealed one and the position at which to resume. A resumed archive keeps
-- its original cutoff and location unless it is still empty.
-- Locks: the advisory lock "archive begin" of the kind, to the end of the transaction.
-- Errors: SP013 invalid argument.
create or replace function seapost.archive_begin_v1(
    p_kind text, p_before timestamptz, p_source_id text, p_location text, p_actor text
)
returns table (
    archive_id int, source_id text, location text, archived_before timestamptz, started_at timestamptz, file_count int,
    last_event_id uuid
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    v_archive seapost.archive;
    v_files int := 0;
    v_last uuid;
begin
    perform seapost.audit_check_actor(p_actor);
    if p_kind is null or p_kind not in ('event', 'accepted_event') then
        raise exception using errcode = 'SP013', message = 'p_kind must be event or accepted_event';
    end if;
    if p_before is null or p_before > seapost.clock_now() then
        raise exception using errcode = 'SP013', message = 'p_before must be in the past';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.archive.begin/' || p_kind, 0));
    select a.* into v_archive from seapost.archive as a where a.source_kind = p_kind and a.sealed_at is null;
    if found then
        select count(*), max(f.last_event_id::text)::uuid into v_files, v_last
        from seapost.archive_file as f where f.archive_id = v_archive.archive_id;
        if v_archive.registered_count = 0 then
            update seapost.archive as a set archived_before = p_before, location = p_location || '/' || a.source_id
            where a.archive_id = v_archive.archive_id returning a.* into v_archive;
        end if;
    else
        insert into seapost.archive (source_kind, source_id, started_at, location, archived_before)
        values (p_kind, p_source_id, seapost.clock_now(), p_location || '/' || p_source_id, p_before) returning *
        into v_archive;
        perform seapost.audit_append(p_actor, 'archive.begin', p_source_id, null);
    end if;
    perform seapost.durability_barrier();
    return query select v_archive.archive_id, v_archive.source_id, v_archive.location, v_archive.archived_before,
        v_archive.started_at, v_files, v_last;
end $$;
