-- Purpose: the state of the HTTP API. It shares billing's database, so a request and its reservation commit together.
-- Names of accounts, price books, records and runs carry their tenant as a prefix.

create table api.key (
    key_id text collate "C" primary key,
    secret_digest bytea not null unique,
    tenant text collate "C" not null,
    scopes text[] not null check (scopes <@ array['read', 'meter', 'manage'] and cardinality(scopes) > 0),
    created_at timestamptz not null default clock_timestamp(),
    revoked_at timestamptz
);

create table api.request (
    tenant text collate "C" not null,
    idempotency_key text collate "C" not null,
    fingerprint bytea not null,
    response text,  -- null only inside the request's transaction
    created_at timestamptz not null default clock_timestamp(),
    primary key (tenant, idempotency_key)
);
create index request_age_idx on api.request (created_at);

create table api.price_book (
    name text collate "C" not null,
    version text collate "C" not null,
    tenant text collate "C" not null,
    currency text collate "C" not null,
    prices jsonb not null,
    ordinal bigint generated always as identity,
    primary key (name, version)
);
create index price_book_tenant_idx on api.price_book (tenant, ordinal);

create table api.run (
    run_id text collate "C" primary key,
    tenant text collate "C" not null,
    account text collate "C" not null,
    price_book text collate "C" not null,
    price_book_version text collate "C" not null,
    units text[] not null,
    reports jsonb not null,  -- the first usage report, then each correction
    outcome text collate "C" check (outcome in ('succeeded', 'failed', 'expired')),
    occurred_at timestamptz not null,
    expires_at timestamptz not null,
    closed_at timestamptz,
    revision integer not null default 1,
    forward_at timestamptz,  -- null once the other services have all of a closed run
    leased_until timestamptz not null default '-infinity',
    forward_error text,
    check ((outcome is null) = (closed_at is null)),
    check (outcome is not null or forward_at is not null)
);
create index run_forward_idx on api.run (forward_at) where forward_at is not null;

create table api.record (  -- every caller-chosen ID, of a run or of a usage record; several records can share a run
    record_id text collate "C" primary key,
    fingerprint bytea not null,
    run_id text collate "C" not null references api.run (run_id) deferrable initially deferred,
    amount numeric not null
);
