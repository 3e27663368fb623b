"""The upgrade corrects the counts in which release 0.14.0 had a decided call twice."""

import json

import pytest

from tests.compat.installation import restored

ADMIT = "select api.call_admit_v2(%s, '\\x01', 'acme', 'changed', null, 0.01, 3600, %s::jsonb, null)"
RECORD = """
select api.record_claim_v2(null, json_build_array(json_build_object('record_id', c.call_id || '/expired',
    'fingerprint', '\\x01', 'run_id', 'expired-' || c.call_id, 'amount', 0, 'occurred_at', c.occurred_at)))
from api.call as c where c.call_id = %s"""
RUN = """
select api.call_record_v1(jsonb_build_array(jsonb_build_object('id', 'expired-' || c.call_id, 'account', c.account,
    'price_book', b.name, 'version', b.version, 'reports', '[{}]'::jsonb, 'tags', c.tags,
    'occurred_at', c.occurred_at)))
from api.call as c join api.price_book as b on b.ordinal = c.price_book where c.call_id = %s"""
POST = """
update api.spending_window set state = 'posted', posted_at = now(), due_at = null
where account = 'acme' and state = 'open' returning window_id"""
PURGE = "select api.window_purge_v1(%s, sha256((api.window_lines(%s)).lines))"
TOTALS = "select tag, runs from api.run_totals_v1('default', 'acme', null, null, null, 'case', '', 9)"
LIMITS = "select value, calls from api.limit_list_v1('acme', null, null, null, 0, 9) where value is not null"


@pytest.mark.scenario
@pytest.mark.req("REF-59")
@pytest.mark.timeout(300)
def test_stored_counts_lose_the_second_count_of_a_decided_call():
    """The release's own functions waive three calls: one is kept, one is purged, and one is purged with its waiver."""
    with restored("sums", "0.14.0") as site:

        def sql(statement, *values):
            return site.rows("oceanway_billing", statement, *values)

        def review(name, case):
            sql(ADMIT, name, json.dumps({"case": case}))
            sql("select api.review_open_v2(%s, 'unanswered', 'why', null, false)", name)

        def waive(name):
            sql(RECORD, name)
            sql(RUN, name)

        sql("select api.window_close_v1()")
        sql("select api.limit_set_v1('default', 'acme', 'case', null, 'year', 100, 'Asia/Tokyo', true)")
        for name, case in (("a", "both"), ("b", "original"), ("c", "undecided"), ("d", "both")):
            review(name, case)
        waive("a")
        [(window,)] = sql(POST)
        waive("b")
        sql(PURGE, window, window)
        review("e", "kept")
        waive("e")
        assert sql(TOTALS) == sql(LIMITS) == [("both", 3), ("kept", 2), ("original", 2), ("undecided", 1)]
        site.run("oceanway init")
        site.run("oceanway init --post")
        assert sql(TOTALS) == sql(LIMITS) == [("both", 2), ("kept", 1), ("original", 1), ("undecided", 1)]
