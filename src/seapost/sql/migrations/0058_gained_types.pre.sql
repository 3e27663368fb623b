-- Purpose: remembers that a projection version has gained event types, whose stored events need a rebuild (REF-05).

alter table seapost.projection_rebuild add column has_gained_types boolean not null default false;
