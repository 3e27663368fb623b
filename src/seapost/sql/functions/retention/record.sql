-- Purpose: records a purge, in the purge's transaction: the source's floor, the expired events that were retained, the
-- archives of the purged ones, and the audit record (STO-02, SEC-05).
-- Locks: the retention run's row and the floor row.
-- Errors: none.
create or replace function seapost.retention_record(p_run_id int, p_late uuid[], p_detached text[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_run seapost.retention_run;
    v_counts jsonb;
begin
    select r.* into v_run from seapost.retention_run as r where r.run_id = p_run_id;
    insert into seapost.retention_stay (source_kind, event_id, reason)
    select v_run.source_kind, u.event_id, 'touched' from unnest(p_late) as u (event_id)
    on conflict do nothing;
    select coalesce(jsonb_object_agg(c.reason, c.n), '{}') into v_counts
    from (select s.reason, count(*) as n from seapost.retention_stay as s where s.source_kind = v_run.source_kind
          group by s.reason) as c;
    update seapost.source_floor as f set floor = v_run.border, moved_at = seapost.clock_now()
    where f.source_kind = v_run.source_kind;
    delete from seapost.retention_touch as t where t.source_kind = v_run.source_kind;
    update seapost.retention_run as r
    set state = 'left', stay_counts = v_counts, detached = p_detached
    where r.run_id = p_run_id;
    perform seapost.audit_append(v_run.actor, 'retention.leave',
        left(format('run %s: %s below %s, %s examined, stayed %s', p_run_id, v_run.source_kind,
            to_char(seapost.retention_moment(v_run.border) at time zone 'UTC', 'YYYY-MM-DD'), v_run.examined_count,
            v_counts), 500),
        sha256(coalesce((select string_agg(u.digest, ''::bytea order by u.digest)
                         from unnest(v_run.manifest_digests) as u (digest)), '')));
end $$;
