-- Purpose: all legal holds, and whether each is in effect.
create view seapost.legal_holds as
select h.hold_id, h.scope, h.event_type, h.aggregate_kind, h.aggregate_id, h.event_id, h.reason, h.placed_by,
       h.placed_at, h.hold_until, h.released_by, h.released_at,
       h.released_at is null and (h.hold_until is null or h.hold_until > seapost.clock_now()) as is_active
from seapost.legal_hold as h;
