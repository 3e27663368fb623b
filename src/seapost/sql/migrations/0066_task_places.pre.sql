-- Purpose: where a call of a resumable task has got to, and which calls were cancelled after a claim. The rows are
-- deleted with their event, and not archived (TSK-10, TSK-11).

create table seapost.task_place (
    event_id uuid primary key,
    steps bigint not null,  -- the fence: a step commits only if it follows the last one that did
    place text not null check (octet_length(place) <= 65536)  -- JSON, as Python wrote it
);

-- If a cancellation locked the place, it would deadlock with a step over any row of the application that both write.
create table seapost.task_cancellation (
    event_id uuid primary key,
    cancelled_at timestamptz not null
);
create index task_cancellation_time on seapost.task_cancellation (cancelled_at);
