-- Purpose: the receipt horizon that maintenance has announced to this outbox for each consumer. No event at or below it
-- is replayed to that consumer (RET-10).
create view seapost.consumer_horizons as
select h.consumer, h.event_id from seapost.consumer_horizon as h;
