-- Purpose: the latest event of each name that an open transaction holds. No row is committed (docs/decisions/0039).

create table seapost.name_turn (
    transaction_id xid8 not null default pg_current_xact_id(),
    turn bigint not null,
    event_id uuid,  -- null: the name has no event
    name text collate "C" not null,
    primary key (transaction_id, name, turn)
);
create constraint trigger release after insert on seapost.name_turn deferrable initially deferred
    for each row when (new.turn = 1) execute function seapost.guard_release_name();
alter table seapost.name_turn enable always trigger release;  -- a bulk import may disable ordinary triggers
