-- Purpose: lets receipts and the index of purged events expire (RET-10). A horizon is the highest event ID whose row was
-- deleted. It commits with the deletion, so every snapshot sees either the row or a horizon that covers it.

create table seapost.inbox_horizon (
    consumer text collate "C" primary key,
    event_id uuid not null
);

create table seapost.outbox_horizon (
    only_row boolean primary key default true check (only_row),
    event_id uuid not null
);

create trigger keep before delete or truncate on seapost.inbox_horizon for each statement execute function seapost.refuse_change();
create trigger keep before delete or truncate on seapost.outbox_horizon for each statement execute function seapost.refuse_change();

create or replace trigger immutable before update or delete on seapost.archived_event
    for each row when (not seapost.guard_is_expiring()) execute function seapost.refuse_change();
create or replace trigger immutable before delete on seapost.delivery_quarantine
    for each row when (not seapost.guard_is_expiring()) execute function seapost.refuse_change();
create or replace trigger immutable before update on seapost.delivery_generation
    for each row execute function seapost.guard_until_ended('finished_at', 'outcome', 'attempt_id', 'receipt_digest', 'receipt_ref');
create trigger keep_rows before delete on seapost.delivery_generation
    for each row when (not seapost.guard_is_expiring()) execute function seapost.refuse_change();
