-- Purpose: reports a window's summed quantities and the digest of its calls: as a new run, or as a correction of that
--   run. A quantity's key is the ordinal of a price book version, a dot and a unit; window_combine chooses the charges.
--   A window without usage gets no run.
-- Locks: the window's run if it has one, the account, then the window.
-- Errors: OW001 the calls do not add up to the window's amount.
-- Returns: the held amount that a new run must reserve, or null if no run was created.
create or replace function api.window_post(p_window api.spending_window)
returns numeric
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_window api.spending_window;
    v_report jsonb;
    v_charges jsonb;
    v_amount numeric;
begin
    perform from api.run as a where a.run_id = p_window.run_id for no key update;
    perform from billing.account as a where a.billing_account_id = p_window.account for no key update;
    select * into v_window from api.spending_window as w
    where w.window_id = p_window.window_id and w.due_at is not null for no key update;
    -- If another poster has just created the run, it is not locked. The window stays due.
    if not found or (v_window.state = 'posted' and p_window.state <> 'posted') then
        return null;
    end if;
    select coalesce(jsonb_object_agg(b.ordinal || '.' || s.unit, trim_scale(s.quantity)::text), '{}'),
        jsonb_object_agg(b.ordinal || '.' || s.unit, jsonb_build_array(b.name, b.version, s.unit)),
        coalesce(sum(s.quantity * (b.prices ->> s.unit)::numeric), 0)
    into v_report, v_charges, v_amount
    from (
        select c.price_book, u.key as unit, sum(u.value::numeric) as quantity
        from api.call as c cross join jsonb_each_text(c.share) as u
        where c.window_id = v_window.window_id group by c.price_book, u.key) as s
    join api.price_book as b on b.ordinal = s.price_book;
    if v_amount <> v_window.amount then
        raise exception using errcode = 'OW001', message = 'the calls do not add up to the amount of their window';
    end if;
    select * into v_report, v_charges from api.window_combine(v_window, v_report, v_charges);
    select v_report || jsonb_build_object('digest', encode(sha256(convert_to(string_agg(
        jsonb_build_array(c.call_id, c.price_book, c.share)::text, '' order by c.call_id), 'UTF8')), 'hex'))
    into v_report from api.call as c where c.window_id = v_window.window_id;
    update api.spending_window as w set state = 'posted', posted_at = now(), due_at = null, claimed_at = null
    where w.window_id = v_window.window_id;
    if v_window.state = 'posted' then
        perform api.run_append(v_window.run_id, v_report);
        return null;
    elsif v_charges is null then
        return null;
    end if;
    insert into api.run (run_id, tenant, account, price_book, price_book_version, units, charges, reports, outcome,
        occurred_at, expires_at, closed_at, forward_at)
    values (v_window.run_id, v_window.tenant, v_window.account, '', '',
        array(select jsonb_object_keys(v_charges) collate "C" order by 1), v_charges, jsonb_build_array(v_report),
        'succeeded', v_window.opened_at, now(), now(), now());
    return v_amount;
end $$;
