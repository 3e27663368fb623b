-- Purpose: the last tick that retired a failed one. Until it has ended, its schedule counts as failing (PER-01).

alter table seapost.schedule add column replacing_id uuid;
