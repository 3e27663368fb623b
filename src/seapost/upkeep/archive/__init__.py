"""Archives of events and their delivery history, stored outside the database.

```
ROOT/<source id>/events-000001-<digest>.jsonl.zst …   one line per event
                 definitions.jsonl.zst                 the delivery sets that routed them
                 manifest.json                         written last; completes the archive
```

The database records which archive contains each event, and the manifest describes the archive. An event can be purged
once both agree and an operator has approved a test restore (`recovery_baseline`). An interrupted export leaves an
unsealed archive, which permits no purge and is resumed by the next export.
"""
