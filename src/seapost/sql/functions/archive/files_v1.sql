-- Purpose: returns the registered files of an archive, in order.
-- Locks: none.
-- Errors: none.
create or replace function seapost.archive_files_v1(p_archive_id int)
returns table (name text, byte_count bigint, file_digest bytea, member_count int)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select f.name, f.byte_count, f.file_digest, f.member_count
    from seapost.archive_file as f where f.archive_id = p_archive_id order by f.file_number
$$;
