-- Purpose: a limit on the running deliveries of each tenant (docs/decisions/0042).

alter table seapost.destination_setting
    add column tenant_concurrency int check (tenant_concurrency between 1 and 10000);  -- null: no limit

-- Under a limit, a claim moves each due delivery to its tenant's queue: it sets `tenant` and replaces `lane` with
-- -1 - lane. The row stays in the claim index, so it counts as pending, but no shard's scan reads it again.
alter table seapost.delivery_ready add column tenant text collate "C";
create index delivery_ready_tenant
    on seapost.delivery_ready (destination, suspect, tenant, available_at, created_at, event_id)
    where tenant is not null and not blocked;

alter table seapost.delivery_lease add column tenant text collate "C";
create index delivery_lease_tenant on seapost.delivery_lease (destination, tenant) where tenant is not null;

-- The tenant that was served last. A destination gets its rows once all its leases name their tenant.
create table seapost.tenant_turn (
    suspect boolean not null,
    destination text collate "C" not null,
    tenant text collate "C" not null,
    primary key (destination, suspect)
) with (fillfactor = 50);
