"""The reference pages say what the code says, and every settings file that the documentation shows can be loaded."""

import importlib.util
import re
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest

import seapost
from seapost.database.sqlstates import REGISTRY
from seapost.model.outcome import ErrorCode
from seapost.runtime.settings import known_fields, load_settings
from seapost.runtime.settings.layers import MANY
from seapost.telemetry import catalog
from seapost.telemetry.catalog import Metric
from tests.compat.upgrade_notes import present_text
from tests.kit.tree import ROOT, relative, sql_objects

PAGES = (
    "cli.md",
    "errors.md",
    "metrics.md",
    "oceanway-cli.md",
    "../orbit/cli.md",
    "python.md",
    "settings.md",
    "sql-functions.md",
)


@pytest.fixture(scope="module")
def reference() -> ModuleType:
    """Give the module that writes the pages; its folder is no package."""
    specification = importlib.util.spec_from_file_location("reference", ROOT / "docs" / ".hooks" / "reference.py")
    assert specification is not None
    assert specification.loader is not None
    module = importlib.util.module_from_spec(specification)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(ROOT / "docs" / ".hooks")
        specification.loader.exec_module(module)
    return module


def test_the_reference_pages_are_current(reference: ModuleType) -> None:
    """The committed pages are what the code would write now."""
    folder = ROOT / "docs" / "reference"
    stale = [name for name, text in reference.pages().items() if (folder / name).read_text(encoding="utf-8") != text]
    assert not stale, "run `make generate`"


def test_the_pages_name_everything(reference: ModuleType) -> None:
    """No SQLSTATE, error code, metric, setting or described function is missing from its page."""
    pages = reference.pages()
    assert set(pages) == set(PAGES)
    for code, error in REGISTRY.items():
        assert f"`{error.__name__}` | `{code}`" in pages["errors.md"]
    for code in ErrorCode:
        assert f"`{code}`" in pages["errors.md"]
    for metric in vars(catalog).values():
        assert not isinstance(metric, Metric) or f"`{metric.name}`" in pages["metrics.md"]
    for field in known_fields():
        assert f"`{field.variable}`" in pages["settings.md"]
    for function in sql_objects("function"):
        name = function.expected_name.removeprefix("seapost.")
        assert (f"\nseapost.{name}(" in pages["sql-functions.md"]) == (
            name in reference.DESCRIPTIONS["sql"]["described"]
        )
    for view in sql_objects("view"):
        assert f"### {view.expected_name}\n" in pages["sql-functions.md"]


def test_a_sql_function_that_the_manual_names_is_described(reference):
    """Add it to `described` in descriptions.toml. The other functions are internal."""
    written = [present_text(page) for page in ROOT.glob("docs/**/*.md")]
    named = set(re.findall(r"\w+_v\d+\b", " ".join(text for text in written if not text.startswith(reference.NOTICE))))
    functions = {one.expected_name.removeprefix("seapost.") for one in sql_objects("function")}
    described = set(re.findall(r"^## (\w+_v\d+)$", reference.pages()["sql-functions.md"], re.MULTILINE))
    assert named & functions <= described == set(reference.DESCRIPTIONS["sql"]["described"])


def test_a_default_that_differs_from_its_value_is_unset(reference):
    """A reader who copies the listed defaults into a file changes nothing."""
    page = reference.pages()["settings.md"]
    for variable in ("<NAME>_LANES", "<NAME>_RETRY_AFTER_MAX_SECONDS", "CONSUMER_LOCK_TIMEOUT_SECONDS"):
        assert f"{variable}`</small> | unset |" in page
    assert "DISPATCHER_LOCK_TIMEOUT_SECONDS`</small> | `5` |" in page


def test_the_python_reference_has_signatures_and_docstrings(reference):
    """Every exported name has an entry; keyword-only arguments, defaults, methods and sections are rendered."""
    page = reference.pages()["python.md"]
    assert set(seapost.__all__) <= set(re.findall(r"^### (\w+)$", page, re.MULTILINE))
    assert "Event.decode_received" not in page, "only Seapost calls it"
    entry = " ".join(page.split("\n### Projection\n")[1].split("\n### ")[0].split())
    assert "name: str, version: str, *, consumer: str | None = None," in entry
    assert "def on_many(self, *events: type[Event])" in entry
    assert "**Raises:** - `ContractError`:" in entry
    assert "async def get_subscription(self, subscription_id: str) -> Subscription\n" in page
    assert "#### `EventConsumer.stats`" in page, "inherited from a class without an entry"


def _settings_files() -> Iterator[tuple[str, str]]:
    """Every TOML block of the documentation that has a section of ours."""
    sections = {field.key_path[0] for field in known_fields() if field.key_path[0] != MANY}
    for page in sorted([*ROOT.glob("docs/**/*.md"), *ROOT.glob("design/**/*.md")]):
        text = page.read_text(encoding="utf-8")
        for position, match in enumerate(
            re.finditer(r"^( *)```toml[^\n]*\n(.*?)^ *```", text, re.MULTILINE | re.DOTALL)
        ):
            block = re.sub(rf"^{match[1]}", "", match[2], flags=re.MULTILINE)
            if any(re.search(rf"^\[{section}[\].]", block, re.MULTILINE) for section in sections):
                yield f"{relative(page)}-{position}", block


def test_documented_settings_files_are_valid(tmp_path: Path) -> None:
    """What a reader copies from a page is accepted by this release."""
    blocks = dict(_settings_files())
    assert blocks
    for name, block in blocks.items():
        file = tmp_path / f"{name.replace('/', '-')}.toml"  # so that an error names the page
        file.write_text(block, encoding="utf-8")
        assert load_settings(file=file, environment={}).file == file
