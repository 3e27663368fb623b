-- Purpose: stores calls that have already succeeded, in order, each if the balance covers it. The caller has claimed
--   the IDs of their records. An account or window is updated once if all of its calls fit. A call that decides a
--   review was admitted, so it is charged even above the balance.
-- Locks: the accounts in order, then their windows.
-- Errors: OW001 a run that bypassed the API has one of the IDs; OW003 as call_cost and guard_past.
-- Returns: the IDs of the refused calls.
create or replace function api.call_record_v1(p_calls jsonb)
returns setof text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_given record;
    v_refused bigint[] := '{}';
    v_windows bigint[] := array_fill(null::bigint, array[jsonb_array_length(p_calls)]);
    v_group record;
    v_position bigint;
    v_window bigint;
    v_reviewed text[];
begin
    select array_agg(jsonb_populate_record(null::api.call, g.call || jsonb_build_object(
            'call_id', g.call -> 'id', 'price_book', b.ordinal, 'amount', k.amount)) order by g.position) as calls,
        array_agg(k.volume order by g.position) as volumes, array_agg(g.call ->> 'id') as ids
    into v_given
    from jsonb_array_elements(p_calls) with ordinality as g (call, position)
    left join api.price_book as b on b.name = g.call ->> 'price_book' and b.version = g.call ->> 'version'
    cross join lateral api.call_cost(b.ordinal, g.call -> 'reports' -> 0) as k;
    perform api.guard_past(max(c.occurred_at)) from unnest(v_given.calls) as c;
    if exists (select from billing.reservation as r where r.run_id = any (v_given.ids))
        or exists (select from billing.reservation as r where r.billing_reservation_id = any (v_given.ids))
    then
        raise exception using errcode = 'OW001', message = 'id: already used with different content';
    end if;
    v_reviewed := array(select v.run_id from api.review as v where v.run_id = any (v_given.ids));
    for v_group in
        select c.account, sum(c.amount) as amount, array_agg(c.ordinality order by c.ordinality) as positions
        from unnest(v_given.calls) with ordinality as c group by c.account order by c.account collate "C"
    loop
        continue when case when v_reviewed = '{}' then billing.account_hold(v_group.account, v_group.amount, true) end;
        foreach v_position in array v_group.positions loop
            if not billing.account_hold(v_group.account, (v_given.calls[v_position]).amount,
                v_given.ids[v_position] <> all (v_reviewed))
            then
                v_refused := v_refused || v_position;
                return next (v_given.calls[v_position]).call_id;
            end if;
        end loop;
    end loop;
    for v_group in
        select c.account, c.price_book, min(c.occurred_at) as occurred_at, sum(c.amount) as amount,
            sum(v_given.volumes[c.ordinality]) as volume, array_agg(c.ordinality order by c.ordinality) as positions
        from unnest(v_given.calls) with ordinality as c where c.ordinality <> all (v_refused)
        group by c.account, c.price_book, date_trunc('month', c.occurred_at at time zone 'UTC')
        order by min(c.ordinality)
    loop
        v_window := api.window_add(v_group.account, v_group.price_book, v_group.occurred_at, v_group.amount,
            v_group.volume, cardinality(v_group.positions));
        foreach v_position in array v_group.positions loop
            v_windows[v_position] := coalesce(v_window, api.window_add(v_group.account, v_group.price_book,
                v_group.occurred_at, (v_given.calls[v_position]).amount, v_given.volumes[v_position]));
        end loop;
    end loop;
    insert into api.call (call_id, account, price_book, units, outcome, reserved, amount, reports, share, tags,
        occurred_at, expires_at, closed_at, window_id)
    select c.call_id, c.account, c.price_book, c.units, 'succeeded', c.amount, c.amount, c.reports, c.reports -> 0,
        c.tags, c.occurred_at, now(), now(), v_windows[c.ordinality]
    from unnest(v_given.calls) with ordinality as c where c.ordinality <> all (v_refused);
    perform api.credit_spend(c.account, array_agg(c.call_id order by c.ordinality), array_agg(0::numeric),
        array_agg(c.amount order by c.ordinality), false)
    from unnest(v_given.calls) with ordinality as c
    where c.ordinality <> all (v_refused) and c.call_id <> all (v_reviewed)
    group by c.account having exists (select from api.credit as k where k.account = c.account and k.unspent > 0);
    perform api.credit_follow(c.account, c.call_id, 0, c.amount, c.occurred_at)
    from unnest(v_given.calls) as c where c.call_id = any (v_reviewed);
end $$;
