-- Purpose: calls, and the spending windows in which they share a run (REF-59).

alter table api.record drop constraint record_run_id_fkey;  -- `run_id` now names a run or a call
alter table api.run add column charges jsonb;  -- of a window's run: price book, version and unit by charge key
alter table api.run add column tags jsonb;  -- of a run that is neither a window's nor a call's
create index run_time_idx on api.run (tenant, occurred_at) where charges is null;
create index run_account_idx on api.run (account, occurred_at) where charges is null;
create unique index price_book_ordinal_idx on api.price_book (ordinal);

create table api.spending_window (
    window_id bigint generated always as identity primary key,
    run_id text collate "C" not null unique,
    tenant text collate "C" not null,
    account text collate "C" not null,
    month date not null,
    -- open: takes calls; closed: waits for its run; posted: has its run, unless nothing was used; purged: totals only
    state text collate "C" not null default 'open' check (state in ('open', 'closed', 'posted', 'purged')),
    calls integer not null check (calls >= 0),
    amount numeric not null check (amount >= 0),  -- the cost of the calls' shares; held on the account until posted
    volume numeric not null,  -- an upper bound of every summed quantity
    price_books bigint[] not null,
    opened_at timestamptz not null default now(),
    posted_at timestamptz,
    archive_digest bytea,  -- names the archive file of its purged calls
    due_at timestamptz,  -- when to post it, or to pass on a correction
    check (due_at is not null or state in ('posted', 'purged'))
) with (fillfactor = 50);
create unique index spending_window_open_idx on api.spending_window (account, month) where state = 'open';
create index spending_window_age_idx on api.spending_window (opened_at) where state = 'open';
create index spending_window_held_idx on api.spending_window (account) where state in ('open', 'closed');
create index spending_window_due_idx on api.spending_window (due_at) where due_at is not null;
create index spending_window_posted_idx on api.spending_window (posted_at) where state = 'posted';

-- A call's latest usage is its share of its window plus the usage of the `api.run` with the call's ID, if there is one.
create table api.call (
    price_book bigint not null,  -- `ordinal` of the version
    occurred_at timestamptz not null,
    expires_at timestamptz not null,
    closed_at timestamptz,
    window_id bigint,
    run_due_at timestamptz,  -- when to create or correct the call's own run
    is_reduced boolean not null default false,  -- the share was lowered after the window was posted
    call_id text collate "C" primary key,
    account text collate "C" not null,
    outcome text collate "C" check (outcome in ('succeeded', 'failed', 'expired')),
    reserved numeric not null check (reserved >= 0),
    amount numeric not null default 0 check (amount >= 0),  -- the cost of the share
    units text[],  -- null for all units of the price book
    reports jsonb not null default '[]',  -- the first usage report, then each correction
    share jsonb not null default '{}',
    tags jsonb,  -- text by name; null without tags
    check ((outcome is null) = (closed_at is null) and (outcome is null) = (window_id is null))
);
create index call_account_idx on api.call (account, occurred_at);
create index call_time_idx on api.call (occurred_at);
create index call_window_idx on api.call (window_id) where window_id is not null;
create index call_expiry_idx on api.call (expires_at) where outcome is null;
create index call_run_due_idx on api.call (run_due_at) where run_due_at is not null;

create table api.usage_total (  -- the purged calls of a window, by UTC day, price book version and tags
    window_id bigint not null references api.spending_window (window_id),
    price_book bigint not null,
    first_at timestamptz not null,
    last_at timestamptz not null,
    calls integer not null,
    account text collate "C" not null,
    share jsonb not null,
    tags jsonb not null default '{}',
    primary key (window_id, price_book, first_at, tags)
);
create index usage_total_account_idx on api.usage_total (account, last_at);
