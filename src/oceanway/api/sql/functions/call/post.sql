-- Purpose: creates or corrects a call's own run. The run for usage above the call's share starts with no usage and gets
--   it only after its finalization, so that billing treats it as a late correction and checks the cover.
-- Locks: the call, then its run.
-- Errors: none.
-- Returns: the held amount that a new run must reserve, or null if no run was created.
create or replace function api.call_post(p_call text)
returns numeric
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_excess jsonb;
begin
    update api.call as c set claimed_at = null where c.call_id = p_call returning * into v_call;
    if v_call.run_due_at is null then
        return null;
    elsif not api.call_is_postable(v_call) then
        update api.call as c set run_due_at = now() where c.call_id = p_call;  -- releases the lease
        return null;
    end if;
    select coalesce(jsonb_object_agg(u.key, trim_scale(e.quantity)::text), '{}') into v_excess
    from jsonb_each_text(v_call.reports -> -1) as u
    cross join lateral (values (u.value::numeric - coalesce((v_call.share ->> u.key)::numeric, 0))) as e (quantity)
    where e.quantity > 0;
    -- The run has every unit of the price book, because a later correction may need debt in any of them.
    insert into api.run (run_id, tenant, account, price_book, price_book_version, units, reports, outcome, occurred_at,
        expires_at, closed_at, forward_at)
    select p_call, b.tenant, v_call.account, b.name, b.version,
        array(select jsonb_object_keys(b.prices) collate "C" order by 1),
        case v_call.outcome when 'failed' then v_call.reports else '[{}]' end, v_call.outcome, v_call.occurred_at,
        v_call.expires_at, v_call.closed_at, now()
    from api.price_book as b where b.ordinal = v_call.price_book and (v_call.outcome = 'failed' or v_excess <> '{}')
    on conflict do nothing;
    if found then
        update api.call as c set run_due_at = case c.outcome when 'succeeded' then now() end where c.call_id = p_call;
        return case v_call.outcome when 'failed' then v_call.reserved else 0 end;
    end if;
    perform api.run_append(p_call, v_excess);
    update api.call as c set run_due_at = null, refunding_windows = null where c.call_id = p_call;
    return null;
end $$;
