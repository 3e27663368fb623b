-- Purpose: privileges for comparing a projection with its producers, and for waivers.
-- In a producer's database. Only the roles that read payloads can have envelopes.
grant execute on function seapost.completeness_produced_v1, seapost.completeness_kept_v1,
    seapost.completeness_revisions_v1, seapost.completeness_known_v1, seapost.completeness_set_aside_v1,
    seapost.completeness_lost_v1
    to seapost_dispatcher, seapost_operator, seapost_auditor, seapost_verifier, seapost_keeper;
grant execute on function seapost.completeness_envelopes_v1, seapost.projection_unrouted_v1
    to seapost_operator, seapost_auditor, seapost_keeper;
grant execute on function seapost.completeness_forgotten_v1
    to seapost_dispatcher, seapost_consumer, seapost_operator, seapost_auditor, seapost_verifier, seapost_keeper;
-- In the projection's database.
grant execute on function seapost.completeness_absent_v1, seapost.completeness_is_archive_settled_v1,
    seapost.completeness_accepted_v2, seapost.completeness_legacy_waived_v1, seapost.completeness_seen_v1,
    seapost.projection_changes_v1
    to seapost_consumer, seapost_operator, seapost_auditor, seapost_verifier;
grant execute on function seapost.completeness_archive_read_v1, seapost.completeness_purged_v1,
    seapost.completeness_holes_v1, seapost.projection_offer_v1 to seapost_consumer;
grant execute on function seapost.completeness_prove_v2 to seapost_verifier;
grant execute on function seapost.completeness_waive_v1, seapost.projection_extend_v1 to seapost_operator;
grant execute on function seapost.projection_fetched_v1, seapost.projection_held_after_v1,
    seapost.projection_newest_v1, seapost.projection_left_over_v1 to seapost_consumer;
-- In either.
grant execute on function seapost.projection_need_v1 to seapost_operator, seapost_auditor;
grant select on seapost.projection_backlog, seapost.line_quarantine to seapost_operator, seapost_auditor;
