-- Purpose: lets a database tell that it was loaded from a dump, remember whether it is production or a copy, and skip
-- the revisions that a restore may have lost (decision 0052). Records when maintenance last ran.

create table seapost.database_origin (  -- the installation and each answer; no key, so a dump loaded over it adds rows
    installed_at timestamptz not null,
    loaded_at timestamptz generated always as (seapost.clock_written_at(installed_at)) stored
);
create index database_origin_newest on seapost.database_origin (loaded_at);
alter table seapost.database_origin replica identity full;
insert into seapost.database_origin (installed_at) values (transaction_timestamp());

create table seapost.database_role (
    only_row boolean primary key default true check (only_row),
    is_served boolean not null default true,  -- a dispatcher has run, here or before a dump
    is_copy boolean not null default false,
    answered timestamptz[] not null default '{}',  -- each `loaded_at` at the time of the last answer
    subscribers text[] not null default '{}',  -- in a copy: production's, as stream/subscriber
    program text not null default 'seapost'  -- whose command `restored` ends a hold
);
insert into seapost.database_role (is_served, answered)
values (exists (select from seapost.dispatcher_heartbeat), array[transaction_timestamp()]);

create table seapost.revision_jump (  -- rows are only added, so that no append waits for another
    jump_id uuid primary key default gen_random_uuid(),
    loaded_at timestamptz,
    jumped_at timestamptz,  -- null if `revision` was only carried over
    revision bigint not null,
    system_id text collate "C" not null,
    timeline text collate "C" not null
);
insert into seapost.revision_jump (loaded_at, revision, system_id, timeline)
select transaction_timestamp(), 0, split_part(i.identity, '/', 3), split_part(i.identity, '/', 4)
from seapost.incarnation as i where exists (select from seapost.aggregate_counter)
order by i.last_seen_at desc limit 1;

alter table seapost.retention_setting add column maintained_at timestamptz not null default transaction_timestamp();
