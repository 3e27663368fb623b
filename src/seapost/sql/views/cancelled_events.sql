-- Purpose: the events that the application has cancelled or replaced. They are owed to no consumer (DLY-02).
create view seapost.cancelled_events as
select c.event_id, c.cancelled_at, c.replaced_by from seapost.cancellation as c where c.cancelled_at is not null;
