-- Purpose: which credit paid for each call, what an undo has returned, and a low-balance threshold of 0.

-- The part of a call's cost from `low` to `high`. Cash paid for the parts without a row. A decrease returns the highest
-- parts. Rows change only under the account's lock.
create table api.credit_use (
    ordinal bigint generated always as identity,
    call_id text collate "C" not null,  -- or the ID of a whole run; empty once an unpaid call is purged
    account text collate "C" not null,
    credit_ref text collate "C",  -- null if the part was overdrawn; see api.credit_cover
    low numeric not null,
    high numeric not null check (high > low),
    primary key (call_id, ordinal)
);
create index credit_use_unpaid_idx on api.credit_use (account) where credit_ref is null;

alter table api.credit add column unspent numeric not null default 0 check (unspent >= 0);
alter table api.credit add column held numeric;  -- kept for open calls; null until api.credit_end has seen the end
alter table api.import add column returned jsonb;  -- by currency; null if an earlier release began the undo
alter table api.import alter column returned set default '{}';
update api.import set returned = '{}' where state = 'billed';
alter table api.balance_alert drop constraint balance_alert_threshold_check,
    add constraint balance_alert_threshold_check check (threshold >= 0);

create constraint trigger run_recorded after insert on api.run deferrable initially deferred
    for each row when (new.outcome = 'succeeded' and new.charges is null and new.reports <> '[{}]')
    execute function api.guard_recorded();

-- Release 0.3.0 gave each credit ranges of its account's running total of charges. What is left of it stays as it was.
-- The calls are laid along that total in the order of their closing, so that the last one ends at the present total.
select from billing.account as a where a.billing_account_id in (select c.account from api.credit as c)
order by a.billing_account_id for no key update;

with run as (
    select r.billing_account_id as account, r.run_id, r.admitted_at,
        case when r.state <> 'open' then r.settled when v.amount is not null or w.run_id is not null
            then r.reserved_amount else 0 end - coalesce(v.amount, 0) as paid, w.run_id is not null as is_window
    from billing.reservation as r
    left join billing.advance as v using (billing_reservation_id)
    left join api.spending_window as w using (run_id)
    where r.billing_account_id in (
        select c.account from api.credit as c
        union select a.billing_account_id from billing.account as a where a.available < 0)
), account as (
    select a.billing_account_id as account, a.deposited,
        (select coalesce(sum(r.paid), 0) from run as r where r.account = a.billing_account_id)
        + (select coalesce(sum(w.amount), 0) from api.spending_window as w
           where w.account = a.billing_account_id and w.state in ('open', 'closed')) as charged
    from billing.account as a
    where a.available < 0
       or a.billing_account_id in (select c.account from api.credit as c union select r.account from run as r)
), kept as (
    update api.credit as c
    set unspent = c.amount - (
        select coalesce(sum(least(upper(r), a.charged) - lower(r)), 0) from unnest(c.pays) as r
        where lower(r) < a.charged)
    from account as a where a.account = c.account
    returning c.account, c.credit_ref, c.pays, c.unspent
), call as (
    select p.account, p.call_id, min(p.at) as at, sum(p.paid) as paid
    from (
        select c.account, c.call_id, c.closed_at, c.amount from api.call as c join account using (account)
        union all
        select r.account, coalesce(c.call_id, r.run_id), coalesce(c.closed_at, u.closed_at, r.admitted_at), r.paid
        from run as r left join api.run as u using (run_id) left join api.call as c on c.call_id = rtrim(u.run_id, '/')
        where not r.is_window) as p (account, call_id, at, paid)
    group by p.account, p.call_id
), placed as (
    select c.*, a.charged - sum(c.paid) over (partition by c.account order by c.at desc, c.call_id desc) as start
    from call as c join account as a using (account)
), fund as (
    select k.account, k.credit_ref, k.pays from kept as k
    union all
    select a.account, null, nummultirange(numrange(a.deposited - coalesce(sum(k.unspent), 0), null))
    from account as a left join kept as k using (account) group by a.account, a.deposited
)
insert into api.credit_use (call_id, account, credit_ref, low, high)
select p.call_id, p.account, f.credit_ref, lower(r) - p.start, upper(r) - p.start
from placed as p join fund as f using (account)
cross join unnest(f.pays * nummultirange(numrange(p.start, p.start + p.paid))) as r
order by p.at, p.call_id, lower(r);
