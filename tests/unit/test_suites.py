"""The division of the tests among `make test`, `make test-slow` and `make check`."""

from tests.kit.suites import SUITE_OF, TESTS, divide, sample


def test_every_entry_names_existing_tests():
    """A renamed slow test would otherwise return to `make test` unnoticed."""
    for entry in SUITE_OF:
        path, _, function = entry.partition("::")
        assert (TESTS / path).exists(), entry
        assert not function or f"def {function}(" in (TESTS / path).read_text(encoding="utf-8"), entry


def test_a_sample_keeps_every_test_and_changes_with_the_seed():
    """So that, over many days, every case runs."""
    cases = ["plain", *(f"matrix[{number}]" for number in range(12))]
    samples = [sample(cases, str(day), 4) for day in range(30)]
    assert {(len(one), "plain" in one) for one in samples} == {(5, True)}
    assert set().union(*samples) == set(cases)


def test_a_matrix_keeps_one_case_and_the_others_are_slow():
    """Unit tests keep all their cases, and a listed directory keeps none."""

    def suites(name):
        return sorted(divide([f"tests/{name}.py::test_it[{case}]" for case in "abc"]).values())

    assert suites("db/test_new") == ["fast", "slow", "slow"]
    assert suites("orbit/unit/test_new") == ["fast"] * 3
    assert suites("fault/test_new") == ["slow"] * 3
    assert suites("contract/test_tidy") == ["lint"] * 3
    assert list(divide(["tests/unit/test_new.py::test_it"], {"tests/unit/test_new.py::test_it"}).values()) == ["slow"]
