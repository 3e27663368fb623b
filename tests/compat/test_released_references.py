"""Today's references keep what those of the last release promise, or the upgrade page has a step."""

import pytest

from tests.compat.references import PYTHON, READERS, losses, promises
from tests.compat.releases import LAST
from tests.compat.upgrade_notes import assert_announced, unannounced
from tests.kit.tree import ROOT

CLI, SETTINGS = "reference/cli.md", "reference/settings.md"
COMMAND = "## seapost run\n| `--to, --into a\\|b` | Text. |\n## Exit codes\n| 7 | failed | Text. |\n"
SETTING = "## [log]\n| `level`<br><small>`SEAPOST_LOG_LEVEL`</small> | unset | Text. |\n"
TABLE = "| `m` | gauge | `a`, `b` | Text with `code`. |\n| `GET /v1?limit=` | none |\n\n- `log.event`\n"
FUNCTION = "## f_v1\n```sql\nseapost.f_v1(p_a int, p_b int)\nreturns void\n```\n### seapost.v\nText.\n"
CLASS = """## seapost
### C
```py
class C:
    field: int
    def __init__(self, a, b = 1, *, c = 2) -> None
```
#### `C.run`
```py
def run(self) -> None
```
"""


@pytest.mark.slow
@pytest.mark.parametrize("page", READERS)
def test_a_reference_loses_nothing_unannounced(last_release, page):
    """Other tests keep the committed pages current."""
    released, current = ((tree / "docs" / page).read_text(encoding="utf-8") for tree in (last_release, ROOT))
    assert min(len(promises(page, text)) for text in (released, current)) > 50, "its reader no longer fits the page"
    assert_announced(losses(page, released, current))


@pytest.mark.parametrize(
    ("page", "text", "old", "new", "expected"),
    [
        (CLI, COMMAND, "seapost run", "seapost go", ["`seapost run` is gone"]),
        (CLI, COMMAND, "--to, ", "", ["`seapost run` `--to` is gone"]),
        (CLI, COMMAND, "a\\|b", "a\\|b\\|c", []),
        (CLI, COMMAND.replace("--to, ", ""), "b`", "c`", ["`seapost run` `--into` `b` is gone"]),
        (CLI, COMMAND, "7", "8", ["exit code `failed` 7 is gone"]),
        (SETTINGS, SETTING + SETTING.replace("level", "x"), "level", "y", ["`log` `level` is gone"]),
        ("reference/metrics.md", TABLE, "`a`, ", "", ["`m` `a` is gone"]),
        ("reference/metrics.md", TABLE, "`code`", "other words", []),
        ("reference/metrics.md", TABLE, "log.event", "log.other", ["`log.event` is gone"]),
        ("orbit/endpoints.md", TABLE, "GET", "PUT", ["`GET /v1` is gone"]),
        ("orbit/endpoints.md", TABLE, "limit", "size", ["`GET /v1` `limit` is gone"]),
        ("reference/sql-functions.md", FUNCTION, ", p_b int", "", ["`f_v1` `p_b` is gone"]),
        ("reference/sql-functions.md", FUNCTION, "seapost.v", "seapost.w", ["`v` is gone"]),
        (PYTHON, CLASS, "## seapost", "## orbit", ["seapost `C` is gone"]),
        (PYTHON, CLASS, "field", "other", ["seapost `C` `field` is gone"]),
        (PYTHON, CLASS, "run", "go", ["seapost `C` `run` is gone"]),
        (PYTHON, CLASS, "def run", "async def run", ["seapost `C` `run` is now async"]),
        (PYTHON, CLASS, "c = 2", "d = 2", ["seapost `C` () `c` is gone"]),
        (PYTHON, CLASS, "b = 1, *", "*, b = 1", ["seapost `C` () `b` as argument 2 is gone"]),
        (PYTHON, CLASS, "b = 1", "b", ["seapost `C` () `b` is now required"]),
        (PYTHON, CLASS, "c = 2", "c = 2, d", ["seapost `C` () `d` is now required"]),
        (PYTHON, CLASS, "a, b = 1, *, c = 2", "a = 0, b = 1, c = 3, *, d = 4", []),
    ],
)
def test_each_kind_of_loss_is_found(page, text, old, new, expected):
    """Additions, new defaults and new wording are no losses."""
    assert losses(page, text, text.replace(old, new)) == expected


@pytest.mark.parametrize(
    ("section", "is_announced"),
    [
        ("## To 9.0.0\n| call `seapost run --to X` | stop |", True),
        ("## To 9.0.0\n### Commands\n- `seapost run` has lost\n  `--to`.", True),
        ("## To 9.0.0\n| `seapost run` | a |\n| `--to` | b |", False),
        ("## To 9.0.0\n`seapost run --to-dsn`", False),
        ("## To 9.0.0\nseapost run --to", False),
        ("## Undo an upgrade\n- `seapost run --to`\n## To 9.0.0\nNone.", False),
        ("`seapost run --to`", False),
    ],
)
def test_only_a_new_upgrade_note_with_every_name_announces_a_loss(section, is_announced):
    """Neither the steps of the last release count, nor the text above the releases."""
    page = f"# Upgrading\n{section}\n## To {LAST}\n`seapost run --to`\n"
    assert (unannounced(["`seapost run` `--to` is gone"], page) == []) == is_announced
