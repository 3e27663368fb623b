-- Purpose: lets dispatchers detect a restored consumer, and reconciliation repair a restored producer.

alter table seapost.destination_setting
    add column receipts_lost_at timestamptz,  -- set until the destination is reconciled; holds it if it is ordered
    add column reconciled_at timestamptz,  -- receipts acknowledged before this time are not reported as lost
    add column last_unknown_event_id uuid;  -- receipts for unknown events have been reported up to this one

-- One receipt of each acknowledge call. Rows are only inserted, so that lanes do not wait for each other; heartbeats
-- delete the superseded ones.
create table seapost.latest_receipt (
    acknowledged_at timestamptz not null,
    event_id uuid not null,
    member_id int not null,
    is_repeat boolean not null,  -- the consumer may have committed it long before
    destination text collate "C" not null,
    event_digest bytea not null,
    receipt_digest bytea not null,
    receipt_ref text collate "C" not null,
    primary key (destination, is_repeat, acknowledged_at, event_id)
) with (
    autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000, autovacuum_analyze_threshold = 2147483647
);

-- Assigned revisions are above this floor. It has no row until a restored producer is reconciled.
create table seapost.revision_floor (
    only_row boolean primary key default true check (only_row),
    revision bigint not null check (revision between 1 and 4503599627370496)
);
