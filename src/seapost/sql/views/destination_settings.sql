-- Purpose: tenant shard settings made with destination_set_fair_lanes_v1. Other destinations have one shard.
create view seapost.destination_settings as
select s.destination, s.fair_lanes, s.lanes_claimed, s.changed_at from seapost.destination_setting as s;
