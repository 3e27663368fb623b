-- Purpose: spare attempts, suspects, turns, progress and a queue's effect policy (TSK-04, TSK-24 to TSK-27). No stored
--   task or attempt is read or changed.

alter table orbit.queues
    add column effect_policy varchar(16) collate "C" not null default 'unsafe'
        check (effect_policy in ('safe','unsafe')),
    add column take_turns boolean not null default false,
    add column last_turn varchar(64) collate "C";
alter table orbit.tasks
    add column spare_attempts integer not null default 0,
    add column is_suspect boolean not null default false;
alter table orbit.task_attempts
    add column shares_blame boolean not null default false,
    add column progress_json text;

-- An index on `tasks` would have to be built from all of them, and would slow the queues that take no turns.
create table orbit.task_turns (
    task_id varchar(64) collate "C" primary key,
    queue_id varchar(64) collate "C" not null,
    application_id varchar(64) collate "C" not null,
    available_at timestamptz not null,
    is_suspect boolean not null
);
create index task_turns_order_idx on orbit.task_turns (queue_id, application_id, available_at, task_id);

comment on column orbit.queues.effect_policy is '提交时未指定则使用的重复执行策略';
comment on column orbit.queues.take_turns is '各应用是否轮流开始任务';
comment on column orbit.queues.last_turn is '最近一次轮到的应用标识，空表示尚未开始轮流';
comment on column orbit.tasks.spare_attempts is '因中断而不计入上限的尝试次数';
comment on column orbit.tasks.is_suspect is '是否可能导致执行者崩溃，须与其他可疑任务分开执行';
comment on column orbit.task_attempts.shares_blame is '同一执行者的另一任务是否丢失过同样多的租约';
comment on column orbit.task_attempts.progress_json is '最近一次报告的进度 JSON 原文';
comment on table orbit.task_turns is '轮流队列中等待的任务';
comment on column orbit.task_turns.task_id is '任务标识';
comment on column orbit.task_turns.queue_id is '所属队列标识';
comment on column orbit.task_turns.application_id is '所属应用标识，未到可领取时间则为空字符串';
comment on column orbit.task_turns.available_at is '可领取时间';
comment on column orbit.task_turns.is_suspect is '是否为可疑任务';
