-- Purpose: spending limits by tag and calendar period, and keys that read one account.

-- Rows of both tables change only under the account's lock.
create table api.spending_limit (
    limit_id bigint generated always as identity primary key,
    account text collate "C" not null,
    tag text collate "C" not null,
    value text collate "C" not null,  -- empty for the default of every value
    period text collate "C" not null check (period in ('day', 'week', 'month', 'year')),
    time_zone text not null,
    amount numeric not null check (amount >= 0),
    unique (account, tag, value, period)
);

create table api.limit_total (  -- the shares and holds of a period's calls; api.limit_use adds their own runs
    limit_id bigint not null references api.spending_limit (limit_id) on delete cascade,
    first_day date not null,
    value text collate "C" not null,
    calls bigint not null,
    spent numeric not null,
    held numeric not null,
    primary key (limit_id, first_day, value)
) with (fillfactor = 50);

-- api.call_admit_v1 counts an admission itself, because it locks the account only after the insert.
create trigger call_recorded after insert on api.call
    for each row when (new.tags is not null and new.outcome is not null) execute function api.guard_limited();
create trigger call_changed after update on api.call
    for each row when (new.tags is not null and (old.outcome is null or new.amount <> old.amount))
    execute function api.guard_limited();

-- Such a key has none of the scopes that an earlier release accepts.
alter table api.key
    add column account text collate "C",  -- without the tenant's prefix
    drop constraint key_scopes_check,
    add constraint key_scopes_check check (case when account is null
        then scopes <@ array['read', 'meter', 'manage'] and cardinality(scopes) > 0 else scopes = '{account}' end);
