-- Purpose: one mechanism for a task's `limit` and for the runs of a schedule, which must not overlap (TSK-28, PER-01).

-- A limit key is '/task/GROUP/VALUE', with two digests, or a schedule's '/SEED'. No ordering key begins with a slash,
-- so delivery_ready keeps it in `order_key`, and a delivery's position among those of its key in `revision`.
alter table seapost.delivery_lease add column limit_key text collate "C";
create index delivery_lease_limit on seapost.delivery_lease (destination, limit_key) where limit_key is not null;

-- The limit keys that may have blocked deliveries. The rows count nothing, so whatever ends a job can ignore them.
create table seapost.limit_wait (
    first_position bigint not null,  -- of the key's deliveries, when a claim last looked
    destination text collate "C" not null,
    limit_key text collate "C" not null,
    primary key (destination, limit_key)
) with (
    autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_analyze_threshold = 2147483647);
create index limit_wait_next on seapost.limit_wait (destination, first_position);

-- How many leases each limit key of a group may have, as a worker has last declared. Without a row, one.
create table seapost.limit_group (
    number int not null,
    destination text collate "C" not null,
    digest text collate "C" not null,
    primary key (destination, digest)
);

update seapost.delivery_ready as r
set order_key = '/' || k.seed, blocked = false, revision = case when r.lost_count = 1 then 0 end
from seapost.schedule_tick as k where k.event_id = r.event_id and coalesce(r.order_key, '/') like '/%';
update seapost.delivery_lease as l set limit_key = '/' || k.seed
from seapost.schedule_tick as k where k.event_id = l.event_id;
