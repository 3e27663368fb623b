-- Purpose: privileges for route declarations, rename checks and a consumer's copies of delivery sets.
grant execute on function seapost.delivery_set_declare_v1, seapost.delivery_set_copy_v1 to seapost_operator;
grant select on seapost.revision_counters, seapost.renamed_routes to seapost_operator, seapost_auditor;
grant select on seapost.route_declarations, seapost.delivery_set_copies
    to seapost_producer, seapost_dispatcher, seapost_consumer, seapost_operator, seapost_auditor, seapost_keeper;
