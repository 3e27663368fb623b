-- Purpose: the retention policy, closed subscriptions, task listing, and the reason for a cancellation or resolution.
-- The policy starts empty, so an upgrade deletes nothing.

create table orbit.retention_policy (
    singleton boolean primary key default true check (singleton),
    journal_seconds integer check (journal_seconds >= 0),
    tasks_seconds integer check (tasks_seconds >= 0),
    idempotency_seconds integer check (idempotency_seconds >= 0),
    audit_seconds integer check (audit_seconds >= 0),
    audit_deleted_until timestamptz
);
insert into orbit.retention_policy default values;

alter table orbit.tasks add column reason text;
create index tasks_list_idx on orbit.tasks (application_id, queue_id, state, created_at, task_id);
create index idempotency_age_idx on orbit.idempotency_records (created_at);

-- A closed subscription is DISABLED, a status that released clients already treat as final.
alter table orbit.event_subscriptions
    add column closed_at timestamptz,
    drop constraint event_subscriptions_namespace_id_name_key,
    drop constraint event_subscriptions_status,
    add constraint event_subscriptions_status check (
        case when legacy or closed_at is not null then status = 'DISABLED' else status in ('ACTIVE', 'PAUSED') end);
create unique index event_subscriptions_name on orbit.event_subscriptions (namespace_id, name) where closed_at is null;

comment on table orbit.retention_policy is '保留策略，仅一行';
comment on column orbit.retention_policy.singleton is '单行约束';
comment on column orbit.retention_policy.journal_seconds is '结果日志保留秒数，空表示永久保留';
comment on column orbit.retention_policy.tasks_seconds is '已结束任务保留秒数，空表示永久保留';
comment on column orbit.retention_policy.idempotency_seconds is '幂等记录保留秒数，空表示永久保留';
comment on column orbit.retention_policy.audit_seconds is '审计记录保留秒数，空表示永久保留';
comment on column orbit.retention_policy.audit_deleted_until is '已导出并删除的最新审计记录的时间';
comment on column orbit.tasks.reason is '最近一次取消或人工裁定的原因';
comment on column orbit.event_subscriptions.closed_at is '关闭时间，空表示未关闭';
comment on column orbit.event_stream_locks.retained_from_sequence is '仍保留的最小结果序号';
