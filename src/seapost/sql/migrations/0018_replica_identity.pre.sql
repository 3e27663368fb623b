-- Purpose: gives a replica identity to the one table without a primary key. PostgreSQL refuses DELETE on a published table
-- that has none, which stopped retention in a database with a publication FOR ALL TABLES.

alter table seapost.retention_touch replica identity full;
