-- Purpose: audited redelivery, replay and destination retirement (RTY-07, docs/decisions/0027). The delivery created by an
-- append is generation 1. Every later generation has a row in delivery_generation and uses the ordinary queue tables.

-- Appends and claims lock the tables that this and the next migration alter in the opposite order. Stop both at their first
-- lock, or they deadlock with the upgrade.
select pg_advisory_xact_lock(hashtextextended('seapost.delivery_set', 0));
lock table seapost.destination_setting;

create table seapost.redelivery_policy (
    only_row boolean primary key default true check (only_row),
    requires_approval boolean not null
);
insert into seapost.redelivery_policy (requires_approval) values (false);

create table seapost.redelivery_authorization (
    authorization_id uuid primary key,
    operator_name text not null check (length(operator_name) between 1 and 200),
    case_id text not null check (length(case_id) between 1 and 200),
    destination text collate "C",  -- null: every destination
    granted_by text not null check (length(granted_by) between 1 and 200),
    granted_login text not null,  -- session_user, which the caller cannot choose
    granted_at timestamptz not null,
    expires_at timestamptz not null check (expires_at > granted_at),
    revoked_at timestamptz
);

create table seapost.redelivery_job (
    job_id uuid primary key,
    idempotency_key text collate "C" not null unique check (length(idempotency_key) between 1 and 200),
    kind text collate "C" not null check (kind in ('redeliver', 'replay', 'reconcile', 'retire')),
    selection jsonb not null,
    as_of timestamptz not null,  -- time of the preview; deliveries settled later are not selected
    preview jsonb not null,
    case_id text not null,
    started_by text not null,
    started_at timestamptz not null,
    authorization_id uuid not null references seapost.redelivery_authorization,  -- replaced on resume
    last_event_id uuid not null default '00000000-0000-0000-0000-000000000000',
    processed bigint not null default 0,
    state text collate "C" not null default 'running' check (state in ('running', 'finished', 'cancelled')),
    ended_at timestamptz,
    check ((state = 'running') = (ended_at is null))
);

create table seapost.delivery_generation (  -- not partitioned: a generation can be newer than its event's archive
    event_id uuid not null,
    job_id uuid not null,
    authorization_id uuid not null,
    created_at timestamptz not null,
    finished_at timestamptz,
    attempt_id bigint,  -- the attempt that settled it
    generation int not null check (generation >= 2),
    member_id int,  -- null only in a database restored from archives
    destination text collate "C" not null,
    outcome text collate "C" check (outcome in ('acknowledged', 'quarantined', 'retired')),  -- null: queued or leased
    receipt_digest bytea check (octet_length(receipt_digest) = 32),
    receipt_ref text collate "C" check (length(receipt_ref) between 1 and 200),
    primary key (event_id, destination, generation),
    check ((outcome is null) = (finished_at is null)),
    check (num_nonnulls(receipt_digest, receipt_ref) = case outcome when 'acknowledged' then 2 else 0 end)
);
create unique index delivery_generation_open on seapost.delivery_generation (destination, event_id) where outcome is null;
create index delivery_generation_job on seapost.delivery_generation (job_id);

create table seapost.redelivery_envelope (  -- a purged event, read from its archive, until it is acknowledged or retired
    event_id uuid not null,
    destination text collate "C" not null,
    envelope bytea not null check (octet_length(envelope) <= 1048576),
    primary key (event_id, destination)
);

alter table seapost.delivery_quarantine
    add column generation int not null default 1 check (generation >= 1),
    drop constraint delivery_quarantine_pkey,
    add primary key (event_id, destination, generation);
create trigger same_generation before update of generation on seapost.delivery_quarantine
    for each row execute function seapost.refuse_change();

create trigger immutable before update or delete on seapost.redelivery_authorization
    for each row execute function seapost.guard_until_ended('revoked_at');
create trigger immutable before update or delete on seapost.redelivery_job
    for each row execute function seapost.guard_until_ended('ended_at', 'state', 'authorization_id', 'last_event_id', 'processed');
create trigger immutable before update or delete on seapost.delivery_generation
    for each row execute function seapost.guard_until_ended('finished_at', 'outcome', 'attempt_id', 'receipt_digest', 'receipt_ref');
create trigger immutable before update on seapost.redelivery_envelope for each row execute function seapost.refuse_change();

do $$
declare
    v_table text;
begin
    foreach v_table in array array['redelivery_authorization', 'redelivery_job', 'delivery_generation', 'redelivery_envelope'] loop
        execute format('create trigger keep before truncate on seapost.%I for each statement execute function seapost.refuse_change()', v_table);
    end loop;
    if (select g.level from seapost.guard_level as g) = 'strict' then
        alter table seapost.delivery_attempt_start drop constraint start_delivery;
        create constraint trigger start_delivery after insert on seapost.delivery_attempt_start
            for each row execute function seapost.guard_attempt_delivery();
    end if;
end $$;
