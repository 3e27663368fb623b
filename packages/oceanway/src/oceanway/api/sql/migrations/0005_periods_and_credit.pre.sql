-- Purpose: closed periods with their statements, promotional credit, and low-balance alerts.

create table api.period (  -- a tenant's periods are consecutive months
    tenant text collate "C" not null,
    month text collate "C" not null check (month ~ '^[0-9]{4}-[0-9]{2}$'),
    time_zone text not null,
    start_at timestamptz not null,
    end_at timestamptz not null check (end_at > start_at),
    closed_at timestamptz not null default clock_timestamp(),
    primary key (tenant, month)
);

create table api.statement (
    account text collate "C" not null,
    month text collate "C" not null,
    document jsonb not null,
    stated jsonb not null,  -- the totals of all time before the period's end, as this and earlier statements have them
    primary key (account, month)
);

create trigger period_immutable before update or delete on api.period
    for each row execute function billing.guard_reject_change();
create trigger statement_immutable before update or delete on api.statement
    for each row execute function billing.guard_reject_change();

-- A credit pays for ranges of its account's running total of charges. What it has paid follows from that total, so
-- admissions and charges never touch this table. Rows change only under the account's lock.
create table api.credit (
    credit_ref text collate "C" primary key,
    account text collate "C" not null,
    amount numeric not null check (amount >= 0),  -- granted, less expired
    pays nummultirange not null default '{}',
    planned_at_total numeric not null default 0,  -- the running total when `pays` was last set
    ends_at timestamptz not null,
    is_ended boolean not null default false  -- past its end, with nothing left
);
create index credit_account_idx on api.credit (account);
create index credit_due_idx on api.credit (ends_at) where not is_ended;

create table api.balance_alert (
    account text collate "C" primary key,
    tenant text collate "C" not null,
    threshold numeric not null check (threshold > 0),
    is_armed boolean not null default true
);

create index spending_window_account_idx on api.spending_window (account, month);
