-- Purpose: a whole transaction of an effect, which holds no application code and so needs no commit guard. Returns the
-- receipts of the events that have one, as inbox_meet_v1 does, and writes those of the others. With empty
-- p_receipt_refs, it only reads. The commit is synchronous regardless of the session's setting.
-- Locks: those of inbox_meet_v1, then those of inbox_record_v1.
-- Errors: SP013 invalid argument.
create or replace function seapost.inbox_meet_and_record_v1(
    p_consumer text, p_event_ids uuid[], p_event_digests bytea[], p_receipt_refs text[], p_receipt_candidates bytea[]
)
returns table (
    event_id uuid, result text, receipt_ref text, receipt_candidate bytea, committed_at timestamptz, event_digest bytea
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_known uuid[];
begin
    if current_setting('synchronous_commit') = 'off' then
        perform set_config('synchronous_commit', 'on', true);
    end if;
    for event_id, result, receipt_ref, receipt_candidate, committed_at, event_digest in
        select * from seapost.inbox_meet_v1(p_consumer, p_event_ids, p_event_digests)
    loop
        v_known := v_known || event_id;
        return next;
    end loop;
    if cardinality(p_receipt_refs) = 0 then
        return;
    end if;
    if v_known is not null then  -- inbox_meet_v1 has set the durability barrier
        perform seapost.inbox_record_v1(
            p_consumer, array_agg(g.id), array_agg(g.digest), array_agg(g.ref), array_agg(g.candidate))
        from unnest(p_event_ids, p_event_digests, p_receipt_refs, p_receipt_candidates)
            as g (id, digest, ref, candidate)
        where g.id <> all (v_known) having count(*) > 0;
        return;
    end if;
    if current_setting('client_min_messages') = 'error' then  -- otherwise the receipts are barrier enough
        perform seapost.durability_barrier();
    end if;
    perform seapost.inbox_record_v1(p_consumer, p_event_ids, p_event_digests, p_receipt_refs, p_receipt_candidates);
end $$;
