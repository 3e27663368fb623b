-- Purpose: the place of each resumable call's last committed step, as JSON. Like a payload, it may hold personal data.
create view seapost.task_progress as
select p.event_id, p.steps, p.place from seapost.task_place as p;
