-- Purpose: privileges for periodic events. A tick is an append, so it needs the producer's role.
grant execute on function seapost.schedule_declare_v1 to seapost_dispatcher, seapost_operator;
grant execute on function seapost.schedule_remove_v1 to seapost_operator;
grant execute on function seapost.schedule_fail_v1 to seapost_dispatcher;
grant execute on function seapost.schedule_tick_v5, seapost.schedule_failed_v1 to seapost_producer;
grant select on seapost.schedules to seapost_dispatcher, seapost_operator, seapost_auditor;
