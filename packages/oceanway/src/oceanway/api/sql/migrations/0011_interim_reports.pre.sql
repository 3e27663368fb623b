-- Purpose: tells interim reports from first reports and corrections.

-- `is_interim`: the report that the corrections follow is an interim one, so a final report is no repetition of it.
alter table api.call add column is_interim boolean not null default false;
alter table api.run
    add column is_interim boolean not null default false,
    add column replaced integer not null default 0;  -- how many of `reports` an interim or final report has replaced
