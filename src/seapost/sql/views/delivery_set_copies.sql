-- Purpose: delivery sets of other databases whose version is used for different routes in this one.
create view seapost.delivery_set_copies as
select c.registered_at, convert_from(c.candidate, 'UTF8')::jsonb ->> 'deliverySetVersion' as delivery_set_version,
       encode(c.definition_digest, 'hex') as delivery_set_definition_digest, c.source_release, c.candidate
from seapost.delivery_set_copy as c;
