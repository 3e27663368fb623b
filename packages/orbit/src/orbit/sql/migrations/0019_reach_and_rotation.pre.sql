-- Purpose: credentials that are meant for all applications (AUT-15), subscriptions that were limited after their
--   creation (AUT-17), and what a rotation passes on (AUT-18, IDM-13). No stored row is changed.

alter table orbit.credentials add column all_results boolean not null default false;
alter table orbit.credentials add column key_scope varchar(64) collate "C";
alter table orbit.event_subscriptions add column limited_after_sequence bigint;
create index credentials_successor_idx on orbit.credentials (rotated_from) where rotated_from is not null;

comment on column orbit.credentials.all_results is '是否明确允许访问所有应用的任务和结果';
comment on column orbit.credentials.key_scope is '任务幂等键的作用域：轮换链中首个凭据的标识，空表示本凭据';
comment on column orbit.event_subscriptions.limited_after_sequence is '改为仅限所属应用时的游标，空表示创建后未改变';
