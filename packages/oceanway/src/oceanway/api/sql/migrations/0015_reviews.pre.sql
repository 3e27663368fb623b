-- Purpose: calls that were served but not billed, and the price book that each deployment of a gateway uses.

-- A row changes only under its call's lock. Its call is closed as expired.
create table api.review (
    call_id text collate "C" primary key references api.call (call_id) on delete cascade,
    account text collate "C" not null,
    cause text collate "C" not null,
    detail text not null,
    usage text,  -- the provider's object as JSON, if it sent one
    held numeric not null check (held >= 0),  -- part of the account's held funds while `run_id` is null
    run_id text collate "C" unique,  -- the run that billed or waived the call
    decided_by text  -- the console's user
);
create index review_open_idx on api.review (account) where run_id is null;

create table api.price_book_choice (
    names text[] collate "C" primary key,  -- the stored names that fit, in order of preference
    chosen text collate "C" not null
);
