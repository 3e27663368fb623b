-- Purpose: privileges for route declarations, rename checks and a consumer's copies of delivery sets.
grant execute on function seapost.delivery_set_declare_v1, seapost.delivery_set_copy_v1 to seapost_operator;
grant execute on function seapost.delivery_set_declared_v1, seapost.delivery_set_stranded_v1
    to seapost_operator, seapost_auditor;
grant select on seapost.revision_counters, seapost.renamed_routes, seapost.replaced_routes
    to seapost_operator, seapost_auditor;
grant select on seapost.route_declarations, seapost.delivery_set_copies
    to seapost_producer, seapost_dispatcher, seapost_consumer, seapost_operator, seapost_auditor, seapost_keeper;
grant execute on function seapost.delivery_set_accept_v1 to seapost_consumer;
grant execute on function seapost.delivery_unhandled_v1 to seapost_dispatcher;
grant execute on function seapost.delivery_set_report_v1 to seapost_dispatcher, seapost_consumer;
grant execute on function seapost.delivery_set_expect_v2 to seapost_producer;
grant execute on function seapost.delivery_set_differences_v2
    to seapost_dispatcher, seapost_consumer, seapost_operator, seapost_auditor;
grant select on seapost.destination_settings to seapost_dispatcher;
