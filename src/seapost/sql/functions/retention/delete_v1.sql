-- Purpose: examines the next `p_limit` expired events, and deletes those that retention_stays does not keep, with their
-- deliveries and attempts. `last_seen` is the next cursor, or null at the end. `stays` counts the others by reason,
-- with the oldest of each (RET-05, RET-09).
-- Locks: as retention_check_deletion; the advisory lock "retention hold"; as retention_erase.
-- Errors: SP013 invalid argument; SP060 the policy is not set; as retention_check_deletion; 55P03 try again.
create or replace function seapost.retention_delete_v1(
    p_after uuid, p_limit int, p_actor text, out deleted bigint, out last_seen uuid, out stays jsonb
)
returns record
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_cutoff timestamptz;
    v_page record;
    v_ids uuid[];
begin
    perform seapost.audit_check_actor(p_actor);
    if (p_limit between 1 and 10000) is not true or p_after is null then
        raise exception using errcode = 'SP013', message = 'p_limit must be 1 to 10000, and p_after not null';
    end if;
    perform seapost.retention_check_deletion();
    perform pg_advisory_xact_lock(hashtextextended('seapost.retention.hold', 0));
    select seapost.clock_now() - s.keep_days * interval '24 hours' into v_cutoff
    from seapost.retention_setting as s where s.deletes;
    if not found then
        raise exception using errcode = 'SP060', message = 'the retention policy does not allow deleting events';
    end if;
    select * into v_page from seapost.retention_page_end('event', p_after, seapost.retention_border(v_cutoff), p_limit);
    with found as materialized (
        select s.* from seapost.retention_stays('event', p_after, v_page.last_event_id, v_cutoff) as s)
    select array(select f.event_id from found as f where f.reason = 'not_deleted' order by 1),
        (select coalesce(jsonb_object_agg(c.reason, jsonb_build_array(c.n, c.oldest)), '{}')
         from (select f.reason, count(*) as n, min(f.event_id::text collate "C") as oldest from found as f
               where f.reason <> 'not_deleted' group by f.reason) as c)
    into v_ids, stays;
    deleted := cardinality(v_ids);
    if deleted > 0 then
        perform seapost.retention_erase(v_ids);
        perform seapost.audit_append(p_actor, 'retention.delete',
            format('%s events up to %s', deleted, v_ids[deleted]), null);
    end if;
    if v_page.event_count = p_limit then
        last_seen := v_page.last_event_id;
    else
        update seapost.retention_setting set deleted_at = seapost.clock_now();
    end if;
    perform seapost.task_groups_expire(coalesce(last_seen, seapost.retention_border(v_cutoff)));
end $$;
