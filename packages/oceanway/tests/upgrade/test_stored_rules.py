"""Stored price book versions keep the reading rules of the release that billed them last."""

import pytest

from tests.compat.installation import restored

pytestmark = pytest.mark.timeout(300)

RULES = "select distinct rules from api.price_book"


@pytest.mark.scenario
@pytest.mark.req("REF-64")
def test_the_versions_of_release_0_2_get_rules_1():
    """Its programs report nested counts as units of their own."""
    with restored("oceanway", "0.2.0") as site:
        site.run("oceanway init")
        assert site.rows("oceanway_billing", RULES) == [(1,)]
