-- Purpose: credentials that are limited to their own application's results (AUT-15). No stored row is read or changed.

alter table orbit.credentials add column own_results boolean not null default false;
alter table orbit.event_subscriptions add column only_application_id varchar(64) collate "C";
alter table orbit.result_events add column application_id varchar(64) collate "C";

comment on column orbit.credentials.own_results is '是否仅限所属应用的任务和结果';
comment on column orbit.event_subscriptions.only_application_id is '仅投递该应用的结果，空表示整个队列';
comment on column orbit.result_events.application_id is '任务所属应用标识，本次迁移之前的结果为空';
