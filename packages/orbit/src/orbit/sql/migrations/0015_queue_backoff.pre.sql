-- Purpose: the backoff of a queue's tasks (TSK-21).

alter table orbit.queues
    add column backoff_seconds integer not null default 1,
    add column backoff_seconds_max integer not null default 30,
    add constraint queues_backoff check (
        backoff_seconds between 1 and backoff_seconds_max and backoff_seconds_max <= 86400);

comment on column orbit.queues.backoff_seconds is '任务首次重试前等待的秒数，之后每次加倍';
comment on column orbit.queues.backoff_seconds_max is '任务重试前等待秒数的上限';
