-- Purpose: a call with its bill: the share of the window, plus the charges of the call's own runs.
-- Locks: none.
-- Errors: none; no row for an unknown call.
create or replace function api.call_read(p_call text)
returns table (
    id text, account text, price_book text, price_book_version text, units text[], currency text, state text,
    outcome text, usage jsonb, reserved numeric, total numeric, lines jsonb, occurred_at timestamptz,
    expires_at timestamptz, error text, window_run text, tags jsonb
)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_book api.price_book;
    v_own_lines jsonb := '[]';
    v_run record;
begin
    select * into v_call from api.call as c where c.call_id = p_call;
    if not found then
        return;
    end if;
    select * into strict v_book from api.price_book as b where b.ordinal = v_call.price_book;
    state := 'settled';
    total := 0;
    if exists (select from api.run as a where a.run_id = p_call) then
        for v_run in select r.* from unnest(api.call_run_ids(p_call)) as i, api.run_read(i) as r loop
            state := case v_run.state when 'settled' then state else v_run.state end;
            total := total + v_run.total;
            v_own_lines := v_own_lines || v_run.lines;
            error := coalesce(error, v_run.error);
        end loop;
    end if;
    if v_call.run_due_at is not null then  -- a run that is yet to be created
        select total + coalesce(sum(c.amount + c.debt), 0), v_own_lines || coalesce(jsonb_agg(c), '[]')
        into total, v_own_lines
        from unnest(api.call_run_ids(p_call)) as i (run_id) cross join lateral api.run_accepted(i.run_id) as c
        where not exists (select from api.run as a where a.run_id = i.run_id);
    end if;
    if v_call.outcome is null then
        state := 'open';
    elsif v_call.run_due_at is not null or (v_call.is_reduced and api.window_is_pending(v_call.window_id)) then
        state := 'pending';
    end if;
    if v_call.outcome = 'expired' then
        select v.cause || ': ' || v.detail into error from api.review as v
        where v.call_id = p_call and v.run_id is null;
    end if;
    lines := '[]';
    if v_call.share <> '{}' or v_own_lines <> '[]' then
        select coalesce(jsonb_agg(jsonb_build_object('price_book', v_book.name, 'price_book_version', v_book.version,
            'unit', l.unit, 'unit_price', v_book.prices ->> l.unit, 'quantity', l.quantity::text,
            'amount', l.amount::text, 'debt', l.debt::text, 'waived', l.waived::text) order by l.unit collate "C"),
            '[]')
        into lines
        from (
            select p.unit, sum(p.quantity) as quantity, sum(p.amount) as amount, sum(p.debt) as debt,
                sum(p.waived) as waived
            from (
                select s.key, s.value::numeric, s.value::numeric * (v_book.prices ->> s.key)::numeric, 0, 0
                from jsonb_each_text(v_call.share) as s
                union all
                select * from jsonb_to_recordset(v_own_lines)
                    as o (unit text, quantity numeric, amount numeric, debt numeric, waived numeric)
            ) as p (unit, quantity, amount, debt, waived)
            group by p.unit) as l;
    end if;
    return query
    select p_call, v_call.account, v_book.name, v_book.version,
        coalesce(v_call.units, array(select jsonb_object_keys(v_book.prices) collate "C" order by 1)), v_book.currency,
        state, v_call.outcome, v_call.reports -> -1, v_call.reserved, total + v_call.amount, lines,
        v_call.occurred_at, v_call.expires_at, error,
        (select w.run_id from api.spending_window as w where w.window_id = v_call.window_id), v_call.tags;
end $$;
