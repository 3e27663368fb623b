"""Orbit's console keeps its logouts in Orbit's database."""

import pytest

from orbit.console import create_console
from seapost.console import Access
from tests.kit.console import TOKEN
from tests.kit.logouts import check_logout


@pytest.mark.req("orbit:OPS-08")
async def test_a_copy_of_the_cookie_is_refused_by_every_process(orbit_database):
    """Other logins go on."""
    await check_logout(lambda: create_console(orbit_database.dsn, access=Access(token=TOKEN), role="orbit_operator"))
