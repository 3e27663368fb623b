"""`delivery_claim_v5`: the byte limit of a claim."""

import psycopg
import pytest

from tests.kit import builders
from tests.kit.tenants import append_of, fair, tenant_in

pytestmark = pytest.mark.req("CLM-01")


def claim(kernel, bytes_max, first_lane=0):
    """Claim up to 500 deliveries within the byte limit."""
    query = "select * from seapost.delivery_claim_v5(%s, 500, 'test', '1 min', null, false, %s::int, %s::bigint)"
    rows = kernel.rows(query, builders.BILLING, first_lane, bytes_max)
    return [kernel.claim_of(builders.BILLING, row) for row in rows]


def test_a_claim_ends_before_the_event_that_exceeds_the_limit(kernel):
    """Uncompressed bytes count, the oldest event always fits, and the rest starts no attempt."""
    texts = [builders.envelope(builders.PLACED, payload={"note": "x" * size}) for size in (1, 1, 50_000, 50_000, 1)]
    for text in texts:
        kernel.append(text)
    first = claim(kernel, sum(map(len, texts[:3])) - 1)
    assert [(one.envelope, one.company) for one in first] == [(texts[0], 2), (texts[1], 2)]
    assert kernel.count("delivery_attempt_start") == kernel.count("delivery_lease") == 2
    assert [one.envelope for one in claim(kernel, 1)] == [texts[2]]
    assert [one.envelope for one in claim(kernel, sum(map(len, texts[3:])))] == texts[3:]


@pytest.mark.req("F23")
def test_fair_lanes_share_the_bytes(kernel):
    """An older backlog does not use up the bytes of a claim."""
    fair(kernel, 4)
    for lane in (0, 1, 3):
        append_of(kernel, tenant_in(kernel, lane, 4), 20)
    (alone,) = claim(kernel, 1, first_lane=2)
    assert alone.lane == 3
    assert sorted(one.lane for one in claim(kernel, int(6.5 * len(alone.envelope)))) == [0, 0, 1, 1, 3, 3]


def test_a_limit_below_one_is_refused(kernel):
    """The error names the argument."""
    with pytest.raises(psycopg.DatabaseError, match="p_bytes_max must be at least 1"):
        claim(kernel, 0)
