-- Purpose: the not-before times that projections must wait for, including past ones. An event may have several rows.
create view seapost.delayed_events as
select r.event_id, r.available_at as not_before from seapost.delivery_ready as r where r.scheduled
union all
select y.event_id, y.not_before from seapost.kept_delay as y;
