"""Which handlers leave an inbox's last connection to another."""

import pytest

from seapost.inbox.scheduling.pacing import Pace
from seapost.inbox.scheduling.precedence import Precedence


@pytest.mark.req("DLV-21")
@pytest.mark.parametrize(
    ("quick_seconds", "slow_seconds", "yields"),
    [(0.001, 8, True), (None, 8, True), (0.5, 8, True), (0.5, 2, False), (2, 600, False), (0.001, 0.1, False)],
)
def test_a_much_slower_handler_yields_while_a_quick_one_is_expected(quick_seconds, slow_seconds, yields):
    """It does not once the quick one has a connection, so a flood of quick events cannot take all of them."""
    quick, slow = Pace(0.1, 256), Pace(0.1, 256)
    quick.seconds, slow.seconds = quick_seconds, slow_seconds
    precedence = Precedence([quick, slow])
    precedence.expect([quick, slow], until=10)
    assert precedence.yielding([slow], now=9) == ({slow} if yields else set())
    assert not precedence.yielding([slow, quick], now=9)
    assert not precedence.yielding([slow], now=11)
