-- Purpose: stores calls that have already succeeded, each if the balance covers it. The caller has claimed the IDs of
--   their `records`; those of a refused call become free again.
-- Locks: the accounts in order, each followed by its windows.
-- Errors: OW001 a run that bypassed the API has one of the IDs; OW003 as call_cost.
-- Returns: the IDs of the refused calls.
create or replace function api.call_record_v1(p_calls jsonb)
returns setof text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call record;
    v_cost record;
begin
    for v_call in
        select c.*, b.ordinal
        from rows from (jsonb_to_recordset(p_calls) as (id text, account text, price_book text, version text,
            units text[], reports jsonb, occurred_at timestamptz, records text[]))
            with ordinality as c (id, account, price_book, version, units, reports, occurred_at, records, position)
        left join api.price_book as b on b.name = c.price_book and b.version = c.version
        order by c.account collate "C", c.position
    loop
        if exists (select from billing.reservation as r where v_call.id in (r.run_id, r.billing_reservation_id)) then
            raise exception using errcode = 'OW001', message = 'id: already used with different content';
        end if;
        v_cost := api.call_cost(v_call.ordinal, v_call.reports -> 0);
        if not billing.account_hold(v_call.account, v_cost.amount, true) then
            delete from api.record as r where r.record_id = any (v_call.records);
            return next v_call.id;
            continue;
        end if;
        insert into api.call (call_id, account, price_book, units, outcome, reserved, amount, reports, share,
            occurred_at, expires_at, closed_at, window_id)
        values (v_call.id, v_call.account, v_call.ordinal, v_call.units, 'succeeded', v_cost.amount, v_cost.amount,
            v_call.reports, v_call.reports -> 0, v_call.occurred_at, now(), now(),
            api.window_add(v_call.account, v_call.ordinal, v_call.occurred_at, v_cost.amount, v_cost.volume));
    end loop;
end $$;
