-- Purpose: what the console or Django's admin answered to a form, so that a second submission gets the same answer.

create table seapost.console_answer (
    form uuid primary key,
    answer text not null default '',  -- empty while the action runs
    started_at timestamptz not null default now()
);
