-- Purpose: lets `status` and the list of deliveries read one destination's quarantine without scanning the others'.

create index delivery_quarantine_destination on seapost.delivery_quarantine (destination, event_id)
    include (generation, acknowledged_at);
