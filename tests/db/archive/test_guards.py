"""The records of an archive are as immutable as its events."""

from pathlib import Path
from typing import LiteralString

import pytest

from tests.kit import archives as kit
from tests.kit import old_events
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel, refused

FACTS: dict[str, LiteralString] = {
    "archive": "manifest = 'x'",
    "archive_file": "byte_count = 1",
    "archived_event": "digest = sha256('')",
    "archived_kind": "producer = 'x'",
    "recovery_baseline": "evidence = 'x'",
}


@pytest.mark.req("RET-05", "RET-07", "STO-02")
def test_a_sealed_archive_and_its_baseline_are_never_changed(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path
) -> None:
    """Not even the owner of the tables can update or delete them; only the location can change."""
    kit.finished(lean_kernel, 3)
    [sealed] = kit.export(database, tmp_path)
    archive_id = lean_kernel.value("select archive_id from seapost.archive where source_id = %s", sealed.source_id)
    old_events.approve(lean_kernel, archive_id)
    for table, change in FACTS.items():
        for statement in (f"update seapost.{table} set {change}", f"delete from seapost.{table}"):  # noqa: S608 - ours
            with refused("SP020"):
                lean_kernel.run(statement)  # pyright: ignore[reportArgumentType]
        with refused("SP020"):
            lean_kernel.run(f"truncate seapost.{table} cascade")  # pyright: ignore[reportArgumentType]
    lean_kernel.run("update seapost.archive set location = '/elsewhere'")
