"""The selection of `make test-changed`."""

from tests.kit.affected import RULES, TESTS, affected


def test_every_rule_names_existing_sources_and_tests():
    """A renamed directory would otherwise lose its tests unnoticed."""
    assert [place for place in RULES if not (TESTS.parent / place).exists()] == []
    assert [pattern for tests in RULES.values() for pattern in tests.split() if not any(TESTS.glob(pattern))] == []


def test_a_change_selects_the_tests_of_its_package_or_directory():
    """A test selects itself, unless it is gone or its directory runs anyway."""
    streams = ["src/seapost/streams/intake.py", "tests/db/streams/test_keys.py", "tests/db/test_deleted.py"]
    assert affected(streams) == ["tests/brokers", "tests/db/streams"]
    assert affected(["tests/unit/test_pool.py"]) == ["tests/unit/test_pool.py"]
    orbit = affected(["packages/orbit/src/orbit/sdk/tasks.py"])
    assert ("packages/orbit/tests" in orbit, "packages/oceanway/tests" in orbit, "tests/db" in orbit) == (
        True,
        False,
        False,
    )
    assert affected([]) == []


def test_a_file_without_a_rule_selects_everything_that_needs_no_other_program():
    """All three packages rest on the lowest layers, the SQL and the kit."""
    for changed in ("src/seapost/model/errors.py", "src/seapost/sql/new.sql", "tests/kit/kernel.py", "pyproject.toml"):
        found = set(affected([changed]))
        assert found >= {"tests/db", "tests/fault", "packages/oceanway/tests", "packages/orbit/tests", "tests/unit"}
        assert found.isdisjoint({"tests/browser", "tests/kit"})
