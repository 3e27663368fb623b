-- Purpose: the number of quarantined rows per legacy outbox, capped at 100,000, for metrics and `seapost status`
-- (MET-02).
create view seapost.bootstrap_status as
select b.source_name, q.quarantined
from seapost.bootstrap as b
cross join lateral (
    select count(*) as quarantined
    from (select from seapost.bootstrap_quarantine as q where q.migration_id = b.migration_id limit 100000) as c) as q;
