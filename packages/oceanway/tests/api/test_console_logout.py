"""OceanWay's console keeps its logouts in billing's database."""

import pytest

from packages.oceanway.tests.api.test_console_books import console  # noqa: F401 - a fixture
from seapost.console import Access
from tests.kit.console import TOKEN
from tests.kit.logouts import check_logout


@pytest.mark.req("OPS-17")
async def test_a_copy_of_the_cookie_is_refused_by_every_process(console):  # noqa: F811 - a fixture
    """Other logins go on."""
    await check_logout(lambda: console(Access(token=TOKEN)))
