-- Purpose: the events that a projection version goes without: waived, and not applied after all. Internal.
create view seapost.projection_waived as
select w.projection_name, w.projection_version, w.event_id
from seapost.projection_waiver as w
join seapost.projection_version as v
    on v.projection_name = w.projection_name and v.projection_version = w.projection_version
where w.event_id is not null and not exists (
    select from seapost.inbox_receipt as i where i.consumer = v.receipt_key and i.event_id = w.event_id offset 0);
