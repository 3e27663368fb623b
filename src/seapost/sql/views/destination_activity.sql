-- Purpose: finished attempts per minute over the last day, as dispatchers reported them. In `latency`, the key k
-- estimates the number of deliveries that took about 2^(k/4) ms from becoming due to acknowledgement.
create view seapost.destination_activity as
select m.minute_at, m.destination, m.acknowledged, m.failed, m.latency, m.transaction_id
from seapost.destination_minute as m;
