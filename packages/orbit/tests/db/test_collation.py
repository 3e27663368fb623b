"""Orbit's states do not depend on the database's collation."""

import pytest

from packages.orbit.tests.kit.database import install_orbit
from packages.orbit.tests.kit.platform import Platform, found
from tests.db.doctor.test_collations import turkish_database

__all__ = ["turkish_database"]

BATCH = """
select from orbit.attempt_confirm_batch_v3(
    %s, array[%s], array[%s], '{failed}', '{none}', '{false}', '{null}')"""


@pytest.mark.req("orbit:TSK-05")
def test_an_attempt_fails_in_a_turkish_database(turkish_database):
    """There, the upper case of `failed` has a dot. One attempt is confirmed alone, and one in a batch."""
    install_orbit(turkish_database.dsn)
    connection = turkish_database.connect(autocommit=True)
    platform = Platform(connection, found(connection))
    platform.finish("failed")
    held = platform.start()
    platform.rows(BATCH, platform.place.token_sha256, held.attempt_id, held.secret_sha256)
    assert platform.rows("select state from orbit.task_attempts") == [("FAILED",), ("FAILED",)]
