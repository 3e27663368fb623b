-- Purpose: why each attempt failed, which a retry or rerun clears from its task; and what the console answered to a
--   form (OPS-08). No stored row is read or changed.

alter table orbit.task_attempts add column failure text;
create table orbit.console_answers (
    form uuid primary key,
    answer text not null default '',
    started_at timestamptz not null default now()
);

comment on column orbit.task_attempts.failure is '失败结果 JSON 原文的前 1000 个字符';
comment on table orbit.console_answers is '控制台对表单的答复，重复提交得到同一答复';
comment on column orbit.console_answers.form is '表单指纹';
comment on column orbit.console_answers.answer is '答复，操作进行中为空字符串';
comment on column orbit.console_answers.started_at is '开始时间';
