"""A seller's own sums have no telling headings, so only what calls cannot look like stops their import."""

import pytest

from tests.oceanway.api import test_import_sums as provider
from tests.oceanway.api.test_import_sums import days, hours

pytestmark = pytest.mark.req("REF-63")

HEADER = "date,model,api_key,input_tokens,output_tokens"
load = provider.load

CASES = {
    "a last day that has grown": (days((5, 1), (6, 2)), days((5, 1), (6, 3), (7, 1)), "stopped", 3),
    "the latest calls of a day": (days((5, 1), (5, 2)), days((5, 2), (5, 4)), "warned", 7),
    "a second source": (days((5, 1), (6, 2)), days((5, 3), (6, 4)), "warned", 10),
    "hours that cost what midnight did": (hours((0, 3), (1, 5)), hours((1, 5), (2, 1), (3, 2)), "warned", 11),
}


@pytest.mark.parametrize("case", CASES)
def test_a_changed_sum_beside_repeated_ones_stops(client, load, case):
    """Every other overlap may be new usage, and is billed."""
    first, second, verdict, millions = CASES[case]
    earlier, result = load(first, header=HEADER), load(second, header=HEADER)
    assert (result.verdict, client.account("acme").charged) == (verdict, 2 * millions)
    assert verdict == "warned" or f"--undo {earlier.import_id}`, then import this file again" in result.message
