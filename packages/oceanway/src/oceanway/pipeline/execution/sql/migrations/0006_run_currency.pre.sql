-- Purpose: the currency of a run's reservation, if the caller that opened the run knew it (REF-17).

alter table execution.run_execution add column currency text collate "C";
