-- Purpose: what the console or Django's admin answered to a form, so that a second submission gets the same answer;
-- and the attempts that were running when they retired a delivery.

create table seapost.console_answer (
    form uuid primary key,
    answer text not null default '',  -- empty while the action runs
    started_at timestamptz not null default now()
);

create table seapost.last_attempt (
    event_id uuid not null,
    attempt_id bigint not null,
    destination text collate "C" not null,
    job_id uuid not null,
    authorization_id uuid not null,
    primary key (event_id, attempt_id)
);
