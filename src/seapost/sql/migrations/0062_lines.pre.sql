-- Purpose: the deliveries to a projection version form a line, which is claimed in the order of event IDs (ORD-02).

-- A delivery's standing in its line; see line_retried.
alter table seapost.delivery_ready add column standing smallint not null default 0;

-- The versions that have no line.
create table seapost.projection_concurrent (
    projection_name text collate "C" not null,
    projection_version text collate "C" not null,
    primary key (projection_name, projection_version)
);
create index delivery_set_member_projection on seapost.delivery_set_member (destination)
    where projection_name is not null;

-- A short queue is indexed at once, because the concurrent build of the next migration waits for every transaction.
do $$
begin
    if pg_relation_size('seapost.delivery_ready') <= 4 * 1024 * 1024 then
        create index delivery_ready_line on seapost.delivery_ready (member_id, scheduled, standing, event_id);
    end if;
end $$;
