-- Purpose: the tables declared by each projection version.
create view seapost.projection_tables as
select t.projection_name, t.projection_version, t.schema_name, t.table_name
from seapost.projection_table as t;
