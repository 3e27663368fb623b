-- Purpose: the running dispatchers of each destination: those with a heartbeat in the last 20 seconds.
create view seapost.live_dispatchers as
select h.destination, h.owner, h.host, h.process_id, h.lanes, h.state, h.started_at, h.seen_at
from seapost.dispatcher_heartbeat as h
where h.state <> 'stopped' and h.seen_at > seapost.clock_now() - interval '20 seconds';
