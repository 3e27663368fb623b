-- Purpose: the status of each subscription and why it is not making progress (OPS-06, P6-06). Every value is a bounded
--   probe of one index (F83): counts stop at the window size, and the last claim is taken from the leased deliveries
--   and the 32 newest that were ever leased. The last acknowledgement is taken from the newest deliveries, and from
--   those just before the oldest one that waits. Only an acknowledgement is progress; `reason` is null while there is
--   some and more is due. `due` means that a claim would find work: a ready delivery, an expired lease, or results
--   to materialise while the window is not full. `failed` counts deliveries whose last finished attempt failed.
-- Locks: none
-- Errors: none
create view orbit.subscription_status as
with counted as (
    select n.name as namespace, s.namespace_id, s.subscription_id, s.name, q.name as queue, s.queue_id,
        s.owner_credential_id, s.legacy, s.status, s.revision, t.last_sequence, t.retained_from_sequence,
        s.cursor_sequence, t.last_sequence - s.cursor_sequence as lag, s.pending_count, s.max_pending,
        r.ready, l.leased, l.overdue, x.expired, r.available_at as next_available_at, u.created_at as unscanned_since,
        greatest(l.claimed_at, c.claimed_at) as last_claimed_at,
        r.ready > 0 or l.overdue > 0 or (u.created_at is not null and s.pending_count < s.max_pending) as due,
        greatest(k.acked_at, j.acked_at) as last_acked_at, r.failed + l.failed as failed,
        case when o.revoked_at <= now() then 'credential_revoked'
             when o.expires_at <= now() then 'credential_expired'
             when not n.enabled then 'namespace_disabled'
             when not a.enabled then 'application_disabled' end as denied
    from orbit.event_subscriptions as s
    join orbit.namespaces as n on n.namespace_id = s.namespace_id
    left join orbit.event_streams as t on t.namespace_id = s.namespace_id
    left join orbit.queues as q on q.queue_id = s.queue_id
    left join orbit.credentials as o on o.credential_id = s.owner_credential_id
    left join orbit.applications as a on a.application_id = o.application_id
    cross join lateral (
        select (count(*) filter (where one.available_at <= clock_timestamp()))::integer as ready,
            (count(*) filter (where one.attempts > 0))::integer as failed, min(one.event_sequence) as first_sequence,
            min(one.available_at) filter (where one.available_at > clock_timestamp()) as available_at
        from (select d.available_at, d.attempts, d.event_sequence from orbit.event_deliveries as d
              where d.subscription_id = s.subscription_id and d.state = 'PENDING'
              order by d.event_sequence limit 1000) as one) as r
    cross join lateral (
        select count(*)::integer as leased, (count(*) filter (where one.lease_expires_at <= clock_timestamp()))::integer
            as overdue, max(one.lease_expires_at) - interval '30 seconds' as claimed_at,
            (count(*) filter (where one.attempts > 1 or one.lease_expires_at <= clock_timestamp()))::integer as failed,
            min(one.event_sequence) as first_sequence
        from (select d.lease_expires_at, d.attempts, d.event_sequence from orbit.event_deliveries as d
              where d.subscription_id = s.subscription_id and d.state = 'LEASED'
              order by d.lease_expires_at desc limit 1000) as one) as l
    cross join lateral (
        select count(*)::integer as expired
        from (select from orbit.event_deliveries as d
              where d.subscription_id = s.subscription_id and d.state = 'EXPIRED'
              order by d.event_sequence limit 1000) as one) as x
    cross join lateral (
        select max(one.acked_at) as acked_at
        from (select d.acked_at from orbit.event_deliveries as d where d.subscription_id = s.subscription_id
              order by d.event_sequence desc limit least(s.pending_count, 1000) + 32) as one) as k
    cross join lateral (
        select max(one.acked_at) as acked_at
        from (select d.acked_at from orbit.event_deliveries as d
              where d.subscription_id = s.subscription_id
                and d.event_sequence < least(r.first_sequence, l.first_sequence)
              order by d.event_sequence desc limit 32) as one) as j
    left join lateral (
        select max(one.lease_expires_at) - interval '30 seconds' as claimed_at
        from (select d.lease_expires_at from orbit.event_deliveries as d
              where d.subscription_id = s.subscription_id and d.lease_epoch > 0
              order by d.event_sequence desc limit 32) as one) as c on true
    cross join orbit.subscription_next_v1(s, null) as u
    where s.closed_at is null
)
select c.namespace, c.namespace_id, c.subscription_id, c.name, c.queue, c.queue_id, c.owner_credential_id, c.legacy,
    c.status, c.revision, c.last_sequence, c.retained_from_sequence, c.cursor_sequence, c.lag, c.pending_count,
    c.max_pending, c.ready, c.leased, c.overdue, c.expired, c.next_available_at, c.unscanned_since, c.last_claimed_at,
    c.due,
    case
        when c.legacy then 'DISABLED'
        when (c.cursor_sequence <= c.last_sequence) is not true then 'JOURNAL_BEHIND'
        when c.denied is not null then 'ACCESS_DENIED'
        when c.status = 'PAUSED' then 'PAUSED'
        when c.cursor_sequence + 1 < c.retained_from_sequence then 'HISTORY_EXPIRED'
        when c.due and not (r.is_claiming or r.is_acknowledging) then 'NOT_PULLED'
        when c.expired > 0 and c.pending_count >= c.max_pending and not c.due then 'WINDOW_FULL'
        when c.expired > 0 then 'EXHAUSTED'
        when c.failed > 0 and not r.is_acknowledging then 'FAILING'
        when c.due and r.is_acknowledging then null
        when c.pending_count >= c.max_pending then 'WINDOW_FULL'
        when c.next_available_at is not null then 'BACKOFF'
        when c.leased > 0 then 'AWAITING_ACK'
        when c.due then 'NOT_PULLED'
        else 'IDLE'
    end as reason,
    c.last_acked_at, c.failed, c.denied
from counted as c
cross join lateral (
    select coalesce(c.last_claimed_at > clock_timestamp() - interval '60 seconds', false) as is_claiming,
        coalesce(c.last_acked_at > clock_timestamp() - interval '60 seconds', false) as is_acknowledging) as r;

comment on view orbit.subscription_status is '订阅运行状态';
comment on column orbit.subscription_status.namespace is '命名空间名称';
comment on column orbit.subscription_status.namespace_id is '命名空间标识';
comment on column orbit.subscription_status.subscription_id is '订阅标识';
comment on column orbit.subscription_status.name is '订阅名称';
comment on column orbit.subscription_status.queue is '队列名称';
comment on column orbit.subscription_status.queue_id is '队列标识';
comment on column orbit.subscription_status.owner_credential_id is '所属凭据标识';
comment on column orbit.subscription_status.legacy is '是否历史占位订阅';
comment on column orbit.subscription_status.status is '订阅状态';
comment on column orbit.subscription_status.revision is '配置版本';
comment on column orbit.subscription_status.last_sequence is '最新已提交结果序号';
comment on column orbit.subscription_status.retained_from_sequence is '仍保留的最小结果序号';
comment on column orbit.subscription_status.cursor_sequence is '已扫描位置，不是已确认位置';
comment on column orbit.subscription_status.lag is '距最新结果的序号数';
comment on column orbit.subscription_status.pending_count is '未确认投递数量';
comment on column orbit.subscription_status.max_pending is '未确认投递数量上限';
comment on column orbit.subscription_status.ready is '可立即领取的投递数量';
comment on column orbit.subscription_status.leased is '租约中的投递数量';
comment on column orbit.subscription_status.overdue is '租约已过期的投递数量';
comment on column orbit.subscription_status.expired is '预算用尽的投递数量';
comment on column orbit.subscription_status.next_available_at is '最早的重试时间，空表示没有';
comment on column orbit.subscription_status.unscanned_since is '最早未扫描结果的时间，空表示没有';
comment on column orbit.subscription_status.last_claimed_at is '最近一次领取时间，空表示没有';
comment on column orbit.subscription_status.due is '领取时是否有可做的工作';
comment on column orbit.subscription_status.reason is '停滞原因，空表示正在推进';
comment on column orbit.subscription_status.last_acked_at is '最近一次确认时间，空表示没有';
comment on column orbit.subscription_status.failed is '上次尝试失败的未确认投递数量';
comment on column orbit.subscription_status.denied is '所属凭据无法连接的原因，空表示可以连接';
