-- Purpose: operational settings. A destination without a row has one tenant shard, is unordered and is not paused.
create view seapost.destination_settings as
select s.destination, s.fair_lanes, s.lanes_claimed, s.changed_at, s.ordered, s.paused_at, s.tenant_concurrency
from seapost.destination_setting as s;
