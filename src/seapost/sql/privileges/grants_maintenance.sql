-- Purpose: the maintenance role expires receipts and the index of purged events.
grant execute on function seapost.retention_consumers_v1, seapost.retention_owed_v1, seapost.retention_expire_receipts_v1,
    seapost.retention_expire_history_v1 to seapost_keeper;
