-- Purpose: creates or corrects a call's own runs. A run for usage above the call's share starts with no usage and gets
--   it only after its finalization, so that billing treats it as a late correction and checks the cover.
-- Locks: the call, then its runs and their repaid advances.
-- Errors: none.
-- Returns: a new run and the held amount that it must reserve, or nulls if no run was created.
create or replace function api.call_post(p_call text, out new_run text, out reserve numeric)
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_book api.price_book;
    v_run api.run;
    v_units text[];
    v_count integer := 0;
begin
    update api.call as c set claimed_at = null where c.call_id = p_call returning * into v_call;
    if v_call.run_due_at is null then
        return;
    elsif not api.call_is_postable(v_call) then
        update api.call as c set run_due_at = now() where c.call_id = p_call;  -- releases the lease
        return;
    end if;
    select * into strict v_book from api.price_book as b where b.ordinal = v_call.price_book;
    -- A new run has every unit that no other has, because a later correction may need debt in any of them.
    v_units := array(select jsonb_object_keys(v_book.prices) collate "C" order by 1);
    for v_run in select * from api.run as a where a.run_id = any (api.call_run_ids(p_call)) order by a.run_id loop
        perform billing.advance_end(v_run.run_id);
        perform api.run_append(v_run.run_id, api.call_excess(v_call.reports -> -1, v_call.share, v_run.units));
        v_units := array(select unnest(v_units) collate "C" except select unnest(v_run.units) order by 1);
        v_count := v_count + 1;
    end loop;
    if api.call_excess(v_call.reports -> -1, v_call.share, v_units) <> '{}'
        or (v_call.outcome = 'failed' and v_count = 0)
    then
        new_run := (api.call_run_ids(p_call))[v_count + 1];
        reserve := case v_call.outcome when 'failed' then v_call.reserved else 0 end;
        insert into api.run (run_id, tenant, account, price_book, price_book_version, units, reports, outcome,
            occurred_at, expires_at, closed_at, forward_at)
        values (new_run, v_book.tenant, v_call.account, v_book.name, v_book.version, v_units,
            case v_call.outcome when 'failed' then v_call.reports else '[{}]' end, v_call.outcome, v_call.occurred_at,
            v_call.expires_at, v_call.closed_at, now());
    end if;
    update api.call as c set run_due_at = case when new_run is not null and c.outcome = 'succeeded' then now() end
    where c.call_id = p_call;
end $$;
