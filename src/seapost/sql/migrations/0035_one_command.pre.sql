-- Purpose: lets a cutover derive its routes at the switch, and lets the serving processes share the following.

alter table seapost.projection_cutover  -- null: the caller changes the routes in the transaction of the switch
    alter column delivery_set_version drop not null,
    alter column definition_digest drop not null,
    add check ((delivery_set_version is null) = (definition_digest is null));

alter table seapost.projection_version  -- the serving process that follows this version, and the end of its lease
    add column follower uuid,
    add column followed_until timestamptz;

alter table seapost.projection_version  -- the newest event when its producers were last read; null if they are left out
    add column fetched_through uuid;
