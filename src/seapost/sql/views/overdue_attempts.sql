-- Purpose: for each dispatcher and destination, one running attempt whose function has outlasted the default timeout.
create view seapost.overdue_attempts as
select h.destination, l.event_id, h.overdue_place as place, h.host, h.process_id
from seapost.dispatcher_heartbeat as h
join seapost.delivery_lease as l
    on l.destination = h.destination and l.event_id = h.overdue_event_id and l.attempt_id = h.overdue_attempt_id;
