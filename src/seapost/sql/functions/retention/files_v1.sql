-- Purpose: returns the archive files that hold the events which a retention run is about to detach, or has detached and
-- not yet dropped. Read them back before calling retention_leave_v1 or retention_drop_v1 (RET-05).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_files_v1(p_run_id int)
returns table (source_id text, location text, manifest_sha256 text, names text[])
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_run seapost.retention_run;
    v_events text;
begin
    select r.* into v_run from seapost.retention_run as r where r.run_id = p_run_id;
    select string_agg(format('select event_id from seapost.%I', t.name), ' union all ') into v_events
    from unnest(case v_run.state when 'examined' then array[v_run.source_kind]
                                 when 'left' then v_run.detached end) as t (name)
    where starts_with(t.name, v_run.source_kind) and to_regclass(format('seapost.%I', t.name)) is not null;
    if v_events is null then
        return;
    end if;
    return query execute format($query$
        select a.source_id, a.location, encode(a.manifest_digest, 'hex'), array_agg(f.name order by f.file_number)
        from seapost.archive as a
        join seapost.archive_file as f on f.archive_id = a.archive_id and f.first_event_id < $2
        where a.source_kind = $1 and a.sealed_at is not null and a.written_off_at is null and exists (
            select from (%s) as e
            where e.event_id between f.first_event_id and f.last_event_id and e.event_id < $2
              and exists (select from seapost.archived_event as m
                          where m.event_id = e.event_id and m.archive_id = a.archive_id offset 0)
              and not exists (
                  select from seapost.retention_stay as s where s.source_kind = $1 and s.event_id = e.event_id offset 0)
            offset 0)
        group by a.archive_id order by a.archive_id$query$, v_events) using v_run.source_kind, v_run.border;
end $$;
