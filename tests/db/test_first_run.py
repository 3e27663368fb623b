"""What a deployment lacks is reported when it first runs."""

import asyncio
import json
import re
from uuid import uuid4

import httpx
import psycopg
import pytest
from psycopg.conninfo import make_conninfo

import seapost
from seapost.runtime import Receiver, Worker, load_settings, maintain
from seapost.runtime.serving import readiness
from tests.kit import commands
from tests.kit.eventually import eventually_async
from tests.kit.serving import free_port


@pytest.fixture
def login(database):
    """The name of a login without any role."""
    name = f"app_{uuid4().hex[:12]}"
    admin = database.connect(autocommit=True)
    admin.execute(f"create role {name} login")
    yield name
    admin.execute(f"drop role {name}")


@pytest.mark.parametrize("held", [(), ("seapost_producer", "seapost_dispatcher")])
async def test_a_worker_names_the_grant_that_lets_it_start(database, login, held) -> None:
    """The statement in the message is all that is needed."""
    admin, dsn = database.connect(autocommit=True), make_conninfo(database.dsn, user=login)
    for role in held:
        admin.execute(f"grant {role} to {login}")
    settings = load_settings({"database": {"dsn": dsn}, "receiver": {"unauthenticated": True}}, environment={})
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="grant seapost_consumer to"):
        await Receiver(seapost.Inbox("mail"), settings=settings).__aenter__()
    worker = Worker(seapost.Inbox("mail"), settings=settings)
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match=f"--grant {login}") as refusal:
        await worker.__aenter__()
    admin.execute(re.findall(r"or: (grant .*;)", str(refusal.value))[0])
    async with worker:
        await eventually_async(lambda: worker.problems() == [], what="a ready worker")


async def test_problems_and_readyz_report_a_revoked_role_alike(database, login, monkeypatch) -> None:
    """And both recover."""
    monkeypatch.setattr(readiness, "REFRESH_SECONDS", 0.05)
    admin, port = database.connect(autocommit=True), free_port()
    admin.execute(f"grant seapost_dispatcher, seapost_consumer to {login}")
    values = {"database": {"dsn": make_conninfo(database.dsn, user=login)}, "monitor": {"port": port}}
    async with Worker(seapost.Inbox("mail"), settings=load_settings(values, environment={})) as worker:
        await eventually_async(lambda: worker.problems() == [], what="a ready worker")
        admin.execute(f"revoke seapost_consumer from {login}")
        await eventually_async(lambda: "grant seapost_consumer" in str(worker.problems()), what="the missing role")
        answer = await asyncio.to_thread(httpx.get, f"http://127.0.0.1:{port}/readyz", trust_env=False)
        assert (answer.status_code, json.loads(answer.text)["obstacles"]) == (503, worker.problems())
        admin.execute(f"grant seapost_consumer to {login}")
        await eventually_async(lambda: worker.problems() == [], what="a ready worker")


def test_maintenance_tries_its_archive_and_drill_server_with_nothing_due(database, login, tmp_path) -> None:
    """Each fault names its setting, and no password."""

    def problems(archive_to, drill_dsn, dsn=database.dsn) -> list[str]:
        values = {"database": {"dsn": dsn}, "maintenance": {"archive_to": str(archive_to), "drill_dsn": drill_dsn}}
        return maintain(settings=load_settings(values, environment={}))["database"].problems

    (tmp_path / "file").write_text("")
    archive, drill = problems(tmp_path / "file" / "a", f"postgresql://k:s3cret@127.0.0.1:{free_port()}/postgres")
    assert archive.startswith("maintenance.archive_to: ")
    assert drill.startswith("maintenance.drill_dsn: ")
    assert "s3cret" not in drill
    unprivileged = make_conninfo(database.dsn, user=login)
    assert "CREATEDB" in problems(tmp_path, unprivileged)[0]
    assert problems(tmp_path, database.dsn) == problems(tmp_path, None) == []
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match=f'grant seapost_keeper to "{login}"'):
        problems(tmp_path, None, unprivileged)


def test_doctor_warns_of_an_unusable_archive_location(database, tmp_path) -> None:
    """Only a warning, because the host that runs `doctor` need not be the one that archives."""
    (tmp_path / "file").write_text("")
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_MAINTENANCE_ARCHIVE_TO": str(tmp_path / "file" / "a")}
    done = commands.seapost("doctor", "--json", folder=tmp_path, env=env)
    assert "maintenance.archive_to: " in done.stdout
