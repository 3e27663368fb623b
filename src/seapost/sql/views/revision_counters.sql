-- Purpose: the producer and aggregate kind of each key that has a revision counter (KEY-07).
create view seapost.revision_counters as
select c.producer, c.aggregate_kind from seapost.aggregate_counter as c;
