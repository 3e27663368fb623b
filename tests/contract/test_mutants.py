"""The catalogue of mutants fits the source and the tests as they are now, so that `make mutants` proves something."""

from pathlib import Path

import pytest

from tests.mutants.catalogue import ROOT, Mutant, StaleMutant, load
from tests.mutants.verdict import judge

MUTANTS = load()


def test_the_catalogue_holds_enough_and_no_name_twice() -> None:
    """At least 25 bugs, each with a name of its own."""
    assert len(MUTANTS) >= 25
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS)


def test_a_mutant_whose_text_has_gone_is_an_error(tmp_path: Path) -> None:
    """Text that stands nowhere or twice changes nothing anybody could rely on."""
    (tmp_path / "module.py").write_text("limit = 1\nlimit = 1\n", encoding="utf-8")
    for text in ("limit = 2", "limit = 1"):
        mutant = Mutant("gone", "Nothing.", "module.py", text, "limit = 3", ())
        with pytest.raises(StaleMutant):
            mutant.apply(tmp_path)


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("body", "word"),
    [
        ("def test_it() -> None:\n    assert True\n", "survived"),
        ("def test_it() -> None:\n    assert 1 == 2\n", "killed"),
        ("import seapost.no_such_module\n", "broken"),
        (
            "import pytest\n\n@pytest.fixture\ndef it():\n    raise OSError\n\ndef test_it(it) -> None:\n    pass\n",
            "broken",
        ),
    ],
)
def test_only_a_failed_test_kills(tmp_path: Path, body: str, word: str) -> None:
    """A copy that does not import or cannot be set up has not been noticed by a test."""
    test = tmp_path / "test_one.py"
    test.write_text(body, encoding="utf-8")
    verdict = judge(ROOT / "src", [str(test), f"--rootdir={tmp_path}"], tmp_path / "report.xml")
    assert verdict.word == word, verdict.output
