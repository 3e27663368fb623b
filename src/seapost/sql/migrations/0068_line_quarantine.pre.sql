-- Purpose: a quarantined delivery stops its line (ORD-02). Stored ones stop none: later events have passed them.

alter table seapost.delivery_quarantine add column line_member_id int;  -- its route, if it stops that route's line
create index delivery_quarantine_line on seapost.delivery_quarantine (line_member_id, event_id)
    where line_member_id is not null;
