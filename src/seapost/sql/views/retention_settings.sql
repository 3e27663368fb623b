-- Purpose: the retention policy (RET-02).
create view seapost.retention_settings as
select s.partition_days, s.ahead_count, s.keep_days, s.receipt_days, s.decided_by, s.decided_at, s.deletes,
       greatest(s.maintained_at, case when not s.deletes then s.decided_at end) as maintained_at
from seapost.retention_setting as s;
