"""Lists the repository's files and SQL objects for the contract tests."""

import re
import subprocess
import tomllib
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tests.kit.requirements import ROOT

PROJECTS = {"seapost": ROOT, "orbit": ROOT / "packages" / "orbit", "oceanway": ROOT / "packages" / "oceanway"}
"""Import name -> the folder with its `pyproject.toml`, `src` and `tests`."""
SOURCES = {name: project / "src" / name for name, project in PROJECTS.items()}
SQL = SOURCES["seapost"] / "sql"
ORBIT_SQL = SOURCES["orbit"] / "sql"
OCEANWAY_SQL = SOURCES["oceanway"] / "sql"
"""The files that several of OceanWay's schemas install."""
SQL_ROOTS = (SQL, ORBIT_SQL, OCEANWAY_SQL, *sorted(SOURCES["oceanway"].glob("*/**/sql")))
_SKIPPED = {".git", ".venv", "build", "dist", "node_modules", "__pycache__"}
_FUNCTION = re.compile(r"^create or replace function (?P<name>[a-z_.0-9]+)\s*\(", re.MULTILINE)
_VIEW = re.compile(r"^create (?:or replace )?view (?P<name>[a-z_.0-9]+)", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class SqlObject:
    """One function or view and the file that must be named after it."""

    path: Path
    kind: str
    root: Path = SQL

    @property
    def text(self) -> str:
        """The whole file. In a shared file, the package's name replaces the schema placeholder."""
        return self.path.read_text(encoding="utf-8").replace("THIS_SCHEMA", self.root.parent.name)

    @property
    def expected_name(self) -> str:
        """The name that the path implies: `functions/delivery/claim_v5.sql` is `seapost.delivery_claim_v5`."""
        parts = self.path.relative_to(self.root / f"{self.kind}s").with_suffix("").parts
        return f"{self.root.parent.name}." + "_".join(parts)

    @property
    def names(self) -> list[str]:
        """The names that the file creates."""
        pattern = _FUNCTION if self.kind == "function" else _VIEW
        return [match["name"] for match in pattern.finditer(self.text)]

    def __str__(self) -> str:
        """The test ID: the path under `sql/`, prefixed with the schema unless that is `seapost`."""
        name = self.path.relative_to(self.root).as_posix()
        return name if self.root == SQL else f"{self.root.parent.name}/{name}"


def project_table(name: str) -> dict:
    """Return the `[project]` table of the distribution with this import name."""
    return tomllib.loads((PROJECTS[name] / "pyproject.toml").read_text(encoding="utf-8"))["project"]


@cache
def tracked_files() -> tuple[Path, ...]:
    """Return every file that is or would be committed; without git, every file outside generated folders."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listing = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if listing.returncode == 0:
        found = [ROOT / name for name in listing.stdout.decode().split("\0") if name]
    else:
        found = [path for path in ROOT.rglob("*") if not _SKIPPED.intersection(path.relative_to(ROOT).parts)]
    return tuple(sorted(path for path in found if path.is_file()))


def python_files() -> list[Path]:
    """Return every Python file of the repository."""
    return [path for path in tracked_files() if path.suffix == ".py"]


def source_files(pattern: str) -> dict[str, Path]:
    """Return the matching files of all three packages, by their paths in a wheel, such as `orbit/sdk/runner.py`."""
    return {
        path.relative_to(source.parent).as_posix(): path
        for source in SOURCES.values()
        for path in sorted(source.rglob(pattern))
    }


def sql_files(*roots: Path) -> list[Path]:
    """Return every SQL file of the kernel, or of these trees, except the generated snapshot of the schema."""
    return sorted(path for root in roots or (SQL,) for path in root.rglob("*.sql") if path.name != "snapshot.sql")


def sql_objects(kind: str, *roots: Path) -> list[SqlObject]:
    """Return the functions or the views of the kernel, or of these trees; `kind` is `function` or `view`."""
    return [
        SqlObject(path, kind, root) for root in roots or (SQL,) for path in sorted((root / f"{kind}s").rglob("*.sql"))
    ]


def relative(path: Path) -> str:
    """Return the path under the repository, for test names and messages."""
    return path.relative_to(ROOT).as_posix()
