"""A wrong, missing or unfinished archive never counts as complete, and the first fault is named with its location."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from seapost.model.errors import ArchiveDiffers
from seapost.store import archive as store
from seapost.upkeep.archive.lines import DEFINITIONS, MANIFEST, line_of, parts_of
from seapost.upkeep.archive.storage import Folder
from seapost.upkeep.archive.verify import compare
from tests.kit import archives as kit
from tests.kit import builders
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel

Damage = Callable[[Folder, str], None]


def _flip(place: Folder, name: str) -> None:
    data = bytearray(place.read(name))
    data[len(data) // 2] ^= 1
    kit.overwrite(place, name, bytes(data))


def _cut(place: Folder, name: str) -> None:
    kit.overwrite(place, name, place.read(name)[:-9])


def _lose(place: Folder, name: str) -> None:
    (Path(place.location) / name).unlink()


def _lose_manifest(place: Folder, _name: str) -> None:
    _lose(place, MANIFEST)


def _lose_definitions(place: Folder, _name: str) -> None:
    _lose(place, DEFINITIONS)


def _other_definition(place: Folder, _name: str) -> None:
    kit.rewrite(place, DEFINITIONS, lambda _: [builders.definition("9")])


def _drop_line(place: Folder, name: str) -> None:
    kit.rewrite(place, name, lambda lines: lines[:4] + lines[5:])


def _swap(place: Folder, name: str) -> None:
    kit.rewrite(place, name, lambda lines: [*lines[:3], lines[4], lines[3], *lines[5:]])


def _other_payload(place: Folder, name: str) -> None:
    def change(lines: list[bytes]) -> list[bytes]:
        envelope, facts = parts_of(lines[2])
        document = {**json.loads(envelope), "payload": {"total": "0.00"}}
        return [*lines[:2], line_of(builders.canonical(document), facts.decode()), *lines[3:]]

    kit.rewrite(place, name, change)


def _facts(change: Callable[[dict[str, object]], object]) -> Damage:
    def damage(place: Folder, name: str) -> None:
        def changed(lines: list[bytes]) -> list[bytes]:
            envelope, facts = parts_of(lines[2])
            document = json.loads(facts)
            change(document)
            return [*lines[:2], line_of(envelope, json.dumps(document)), *lines[3:]]

        kit.rewrite(place, name, changed)

    return damage


def _receipt(document: dict[str, object]) -> None:
    document["deliveries"][0]["acknowledgement"]["receipt"] = "{}"  # pyright: ignore[reportIndexIssue]


@pytest.mark.scenario(cases=5)
@pytest.mark.req("TST-38", "RET-05")
@pytest.mark.parametrize(
    ("damage", "line", "words"),
    [
        (_flip, 0, "does not match the size or digest"),
        (_cut, 0, "does not match the size or digest"),
        (_lose, 0, "There is no events-"),
        (_lose_manifest, 0, "There is no manifest.json"),
        (_lose_definitions, 0, "There is no definitions"),
        (_other_definition, 0, "definitions do not match the manifest"),
        (_drop_line, 0, "there are 11 events, not 12"),
        (_swap, 5, "not in event ID order"),
        (_other_payload, 0, "digest of the events"),
        (_facts(lambda facts: facts.pop("publishedAt") and facts.pop("createdAt")), 3, "createdAt"),
        (_facts(lambda facts: facts.update(more=1)), 3, "more"),
        (_facts(lambda facts: facts.update(deliveries=[])), 3, "do not match its delivery set"),
        (_facts(_receipt), 3, "does not match its digest"),
    ],
)
def test_every_damage_is_found_and_named(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path, damage: Damage, line: int, words: str
) -> None:
    """Whatever is lost, altered, moved or forged: the archive is not complete, and the verdict says where and why."""
    kit.finished(lean_kernel, 12)
    [sealed] = kit.export(database, tmp_path)
    place = Folder(tmp_path).inside(sealed.source_id)
    [name] = [path.name for path in Path(place.location).glob("events-*")]
    damage(place, name)
    verdict = kit.checked(tmp_path, sealed)
    assert not verdict.is_complete
    assert any(fault.line == line and words in fault.problem for fault in verdict.faults), verdict.faults


@pytest.mark.req("TST-38", "RET-05")
def test_the_database_must_have_sealed_this_very_archive(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path
) -> None:
    """An internally consistent archive is still compared with the database's record."""
    kit.finished(lean_kernel, 5)
    [sealed] = kit.export(database, tmp_path)
    records = store.archives(lean_kernel.connection)
    verdict = kit.checked(tmp_path, sealed)
    compare(verdict, records)
    assert verdict.is_complete
    for known in ([], [records[0]._replace(sealed_at=None)], [records[0]._replace(manifest_sha256="0" * 64)]):
        verdict = kit.checked(tmp_path, sealed)
        compare(verdict, known)
        assert not verdict.is_complete


@pytest.mark.req("TST-38", "RET-05")
@pytest.mark.parametrize("field", ["sourceId", "count", "sourceDigest", "files", "definitionQuads"])
def test_a_manifest_that_says_something_else_is_not_sealed(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, field: str
) -> None:
    """The database compares each field of the manifest with what it registered, and refuses to seal a mismatch."""
    kit.finished(lean_kernel, 5)
    seal = store.seal

    def forged(connection: object, *, archive_id: int, manifest: bytes, actor: str) -> None:
        document = json.loads(manifest)
        other = {"sourceId": "other", "count": 4, "sourceDigest": {**document["sourceDigest"], "sha256": "0" * 64}}
        document[field] = other.get(field, [])
        seal(connection, archive_id=archive_id, manifest=builders.canonical(document), actor=actor)  # pyright: ignore[reportArgumentType]

    monkeypatch.setattr(store, "seal", forged)
    with pytest.raises(ArchiveDiffers, match=field):
        kit.export(database, tmp_path)
    assert lean_kernel.value("select count(*) from seapost.archive where sealed_at is not null") == 0
