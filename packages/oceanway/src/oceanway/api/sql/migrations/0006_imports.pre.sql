-- Purpose: imports, which group usage records so that they can be undone, and the expiry of record IDs.

create table api.import (
    ordinal integer generated always as identity primary key,
    import_id text collate "C" not null unique default gen_random_uuid(),
    tenant text collate "C" not null,
    name text not null,
    digest text collate "C" not null,  -- chosen by the caller; the same digest resumes the import
    state text collate "C" not null default 'billed' check (state in ('billed', 'undoing', 'undone')),
    created_at timestamptz not null default now(),
    records bigint not null default 0,
    amounts jsonb not null default '{}',  -- what the records cost, by currency
    undone bigint not null default 0,
    refusal text,  -- why the last record that the undo had to keep was refused
    pending text[] not null default '{}'  -- undone runs to wait for: those with a run of their own, and one per window
);
create unique index import_digest_idx on api.import (tenant, digest) where state = 'billed';
create index import_tenant_idx on api.import (tenant, ordinal);

-- An empty fingerprint marks the ID of an undone run. A usage record can take that ID again.
alter table api.record
    add column occurred_at timestamptz,  -- an ID without it never expires
    add column import integer,  -- `ordinal` of the import that can undo the record
    add column likeness integer;  -- of an imported record: a checksum of its account and quantities
alter table api.record alter column occurred_at set default now();
create index record_import_idx on api.record (import) where import is not null;
create index record_likeness_idx on api.record (likeness, occurred_at) where likeness is not null;

create table api.record_horizon (  -- the IDs of earlier usage may have been deleted
    only_row boolean primary key default true check (only_row),
    occurred_at timestamptz not null
);
insert into api.record_horizon (occurred_at) values ('-infinity');
