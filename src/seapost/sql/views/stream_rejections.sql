-- Purpose: the messages of streams that could not enter the outbox, as they arrived.
create view seapost.stream_rejections as
select r.stream, r.reason, r.event_id, r.received_at, r.digest, r.headers, r.body from seapost.stream_rejection as r;
