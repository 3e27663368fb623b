-- Purpose: the active version of each projection. Switching views read it with their owner's privileges, whereas a
-- function would need a grant for each reader. They depend on its columns, so those must not change.
create view seapost.projection_pointers as
select p.projection_name, p.projection_version from seapost.projection_pointer as p;
