-- Purpose: every unfinished delivery, whichever queue table holds it.
create view seapost.delivery_queue as
select r.event_id, r.destination from seapost.delivery_ready as r
union all
select l.event_id, l.destination from seapost.delivery_lease as l;
