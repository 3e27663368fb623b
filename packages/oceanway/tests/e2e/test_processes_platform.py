"""A whole installation: five databases, thirteen processes, the rights of each, and how they start, die and stop."""

import json
import re
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from datetime import timedelta

import httpx
import psycopg
import pytest
from prometheus_client.parser import text_string_to_metric_families
from psycopg import conninfo

from oceanway.bench.single import Calls
from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.main import run
from oceanway.demo import supervise
from oceanway.demo.store_platform import finalized
from oceanway.demo.supervise import Platform
from oceanway.installation.layout import DISPATCHED, OWNERS, PROCESSES, Database, Kind, Process
from oceanway.installation.logins import processes_of
from oceanway.installation.settings import load_settings
from oceanway.pipeline.billing.store_metrics import count_overdue
from oceanway.runtime.installing import prepare
from seapost.harness.scratch import free_port
from seapost.harness.supervisor import CRASHES_MAX, DemoFailed, Supervisor
from seapost.model.errors import InvalidSetting
from seapost.testing.databases import DatabaseServer
from tests.kit.documents import ROOT
from tests.kit.eventually import eventually
from tests.kit.forked import PRELOAD

OWNER_TABLES = """
select c.oid::regclass::text from pg_class as c join pg_namespace as n on n.oid = c.relnamespace
where n.nspname = any(%(schemas)s) and c.relkind in ('r', 'p', 'S') and case c.relkind
    when 'S' then has_sequence_privilege(%(login)s, c.oid, 'usage,select,update')
    else has_table_privilege(%(login)s, c.oid, %(rights)s) end"""
FUNCTIONS = """
select p.oid::regproc::text from pg_proc as p join pg_namespace as n on n.oid = p.pronamespace
where n.nspname = any(%(schemas)s) and has_function_privilege(%(login)s, p.oid, 'execute')"""
WRITES = "insert,update,delete,truncate"

each_process = pytest.mark.parametrize("process", PROCESSES, ids=lambda one: one.workload)


@pytest.fixture(scope="module")
def platform(database_server: DatabaseServer) -> Iterator[Platform]:
    """Give an installation on the tests' server."""
    with supervise.open_folder() as folder, supervise.open_platform(folder, database_server.dsn()) as made:
        with made.config.open("a") as file:
            file.write("[monitor]\ninterval_seconds = 1\n")
        yield made


@pytest.fixture(scope="module")
def processes(platform: Platform) -> Iterator[Supervisor]:
    """Start the thirteen processes."""
    running = Supervisor(platform.folder, preload=PRELOAD)
    try:
        supervise.start(platform, running)
        yield running
    finally:
        running.close()


@contextmanager
def logged_in(platform: Platform, process: Process) -> Generator[psycopg.Connection]:
    """A session of a process, as itself."""
    dsn = load_settings(platform.config, {}).process_dsn(process)
    with psycopg.connect(dsn, autocommit=True) as connection:
        yield connection


def login(platform, process):
    """The login role of a process in this installation."""
    return process.login_under(load_settings(platform.config, {}).trust.login_prefix)


def functions_of(platform: Platform, process: Process, *schemas: str) -> set[str]:
    """What a process may execute in these schemas."""
    with psycopg.connect(platform.dsns[process.database]) as connection:
        parameters = {"schemas": list(schemas), "login": login(platform, process)}
        return {row[0] for row in connection.execute(FUNCTIONS, parameters)}


def platform_sessions(platform: Platform) -> set[tuple[str, int]]:
    """The sessions of the three processes that are killed here: of their pools, not of their start."""
    with psycopg.connect(platform.dsns[Database.CORE]) as connection:
        names = [
            login(platform, one)
            for one in PROCESSES
            if one.workload in {"serve.metering", "dispatch.billing", "work.finalization"}
        ]
        rows = connection.execute(
            "select distinct on (usename) usename::text, pid from pg_stat_activity"
            " where usename = any(%s) and application_name <> 'oceanway-start' order by usename, backend_start desc",
            (names,),
        ).fetchall()
    return {(row[0], row[1]) for row in rows}


@pytest.mark.req("GEN-07")
def test_an_installation_is_made_once(platform: Platform, capsys: pytest.CaptureFixture[str]) -> None:
    """A second `oceanway init` finds everything as it should be."""
    assert run(["init", "--config", str(platform.config), "--json"]) == 0
    out, _ = capsys.readouterr()
    assert '"installed"' not in out
    assert "made" not in out


@pytest.mark.scenario(cases=10)
@pytest.mark.req("SEC-01", "SEC-06", "GEN-07")
@each_process
def test_a_process_writes_no_table_and_reads_none_unless_it_audits(platform: Platform, process: Process) -> None:
    """Runtime roles hold functions only; the auditor reads and can change nothing."""
    schemas = ["seapost", *OWNERS[process.database]]
    with psycopg.connect(platform.dsns[process.database]) as connection:
        writable = connection.execute(
            OWNER_TABLES, {"schemas": schemas, "login": login(platform, process), "rights": WRITES}
        ).fetchall()
        readable = connection.execute(
            OWNER_TABLES, {"schemas": schemas, "login": login(platform, process), "rights": "select"}
        ).fetchall()
    assert writable == []
    assert bool(readable) == (process.kind is Kind.AUDIT)


READ_BY_THE_AUDITOR = {
    Database.BILLING: {"billing.settlement_quint"},
    Database.CORE: {
        "operations.view_current_v1",
        "operations.view_sense_v1",
        "operations.query_find_v1",
        "operations.query_operation_v1",
    },
}
"""What the views of the settlement chain call as their reader (ORD-08), and the reads of the operations view."""


@pytest.mark.scenario(cases=10)
@pytest.mark.req("SEC-01", "SEC-06")
@each_process
def test_a_process_executes_what_its_kind_needs_and_no_more(platform: Platform, process: Process) -> None:
    """Only a dispatcher moves deliveries; only an owner's functions append; each sees its own owner's functions."""
    kernel = functions_of(platform, process, "seapost")
    owners = functions_of(platform, process, *OWNERS[process.database])
    assert ("seapost.delivery_claim_v5" in kernel) == (process.kind is Kind.DISPATCH)
    assert "seapost.outbox_append_v1" not in kernel
    assert ("seapost.inbox_record_v1" in kernel) == (process.kind is Kind.SERVE)
    if process.kind is Kind.DISPATCH:
        assert owners == set()
    elif process.kind is Kind.AUDIT:
        assert owners == READ_BY_THE_AUDITOR.get(process.database, set())
    elif process.kind is Kind.SERVE:
        assert owners
        assert {name.partition(".")[0] for name in owners} == {process.subject}


@pytest.mark.req("GEN-07", "SEC-06")
def test_a_process_reaches_its_own_database_and_no_other_one(platform: Platform) -> None:
    """Nobody has an account in another owner's database, and the public has none at all."""
    with psycopg.connect(platform.dsns[Database.CORE]) as connection:
        for database, dsn in platform.dsns.items():
            name = conninfo.conninfo_to_dict(dsn)["dbname"]
            for process in PROCESSES:
                row = connection.execute(
                    "select has_database_privilege(%s, %s, 'connect')", (login(platform, process), name)
                ).fetchone()
                assert row == (process in processes_of(database),), (login(platform, process), name)


@pytest.mark.scenario(cases=10)
@pytest.mark.req("SET-37")
@each_process
def test_a_process_logs_in_as_itself(platform: Platform, process: Process) -> None:
    """Its settings lead it into its database under its own name."""
    with logged_in(platform, process) as connection:
        assert connection.execute("select session_user, current_user").fetchone() == (
            login(platform, process),
            login(platform, process),
        )


def test_no_password_is_in_the_settings_or_readable_by_others(platform: Platform) -> None:
    """Passwords and keys are files of their user alone."""
    passwords = platform.folder / ".oceanway" / "pgpass"
    assert passwords.stat().st_mode & 0o777 == 0o600
    assert len(passwords.read_text().splitlines()) == len(PROCESSES)
    for line in passwords.read_text().splitlines():
        assert line.rpartition(":")[2] not in platform.config.read_text()


def test_the_status_of_an_idle_installation_is_clean(platform: Platform, capsys: pytest.CaptureFixture[str]) -> None:
    """Nothing waits and nothing is quarantined."""
    assert run(["status", "--config", str(platform.config), "--json"]) == 0
    shown = json.loads(capsys.readouterr().out)["destinations"]
    expected = [(database.value, name) for database in Database for name in DISPATCHED[database]]
    assert sorted((one["database"], one["destination"]) for one in shown) == sorted(expected)
    assert {(one["pending"], one["leased"], one["quarantined"]) for one in shown} == {(0, 0, 0)}


def test_an_identifier_that_nobody_knows_has_no_timeline(
    platform: Platform, capsys: pytest.CaptureFixture[str]
) -> None:
    """Nothing is found for it, and no other identifier is offered."""
    arguments = ["timeline", "run", "no-such-run", "--config", str(platform.config), "--json"]
    assert run(arguments) == ExitCode.NOT_FOUND
    assert json.loads(capsys.readouterr().out) == {"operations": [], "truncated": False}


def test_a_call_is_not_called_unknown_while_billing_is_unreachable(platform: Platform, monkeypatch) -> None:
    """Only billing knows the calls of the API."""
    missing = conninfo.make_conninfo(load_settings(platform.config, {}).dsn(Database.BILLING), dbname="missing")
    monkeypatch.setenv("OCEANWAY_DATABASES_BILLING", missing)
    assert run(["timeline", "run", "a-call", "--config", str(platform.config)]) == ExitCode.UNREACHABLE


def test_a_second_installation_leaves_the_logins_of_the_first_alone(platform, database_server, tmp_path, monkeypatch):
    """With the same login prefix it is refused before anything is created."""
    monkeypatch.setenv("OCEANWAY_TRUST_LOGIN_PREFIX", load_settings(platform.config, {}).trust.login_prefix)
    with pytest.raises(InvalidSetting, match=r"login_prefix: .* belong to the installation"):
        list(prepare(tmp_path / "oceanway.toml", server=database_server.dsn(), prefix="second"))
    assert list(tmp_path.iterdir()) == []
    with psycopg.connect(database_server.dsn()) as connection:
        assert connection.execute("select from pg_database where datname = 'second_core'").rowcount == 0


def _scrape(addresses):
    texts = [httpx.get(f"{address}/metrics", trust_env=False).text for address in addresses]
    return [one for text in texts for family in text_string_to_metric_families(text) for one in family.samples]


@pytest.mark.scenario
@pytest.mark.req("MET-01", "MET-02", "MET-04", "MET-05", "RCP-08")
def test_every_process_exports_metrics(platform, processes, capsys):
    """Five servers show all thirteen processes; the expiry worker has a port, and closes a run that `status` lists."""
    config, port = ["--config", str(platform.config)], free_port()
    with ExitStack() as stack:
        sessions = {
            name: stack.enter_context(psycopg.connect(dsn, autocommit=True)) for name, dsn in platform.dsns.items()
        }
        calls = Calls(sessions)
        calls.burst(1)
        eventually(lambda: finalized(sessions[Database.BILLING]) == 1)

        def acknowledged():
            samples = [
                one for one in _scrape(platform.addresses.values()) if one.name == "seapost_deliveries_settled_total"
            ]
            return sum(one.value for one in samples if one.labels["outcome"] == "acknowledged")

        eventually(lambda: acknowledged() == 9, what="the nine deliveries of one run")
        samples = _scrape(platform.addresses.values())

        def parts(name):
            return {
                one.labels["part"] for one in _scrape(platform.addresses.values()) if one.name == name and one.value
            }

        eventually(lambda: parts("seapost_worker_info") & parts("seapost_worker_healthy") >= set(processes.members))
        names = {one.name.removeprefix("seapost_") for one in samples}
        assert names >= {"deliveries_pending", "consumer_receipts_missing", "consumer_apply_seconds_count"}
        rules = (ROOT / "docs/oceanway/alerts.yml").read_text()
        assert set(re.findall(r'part="([^"]+)"', rules)) == set(processes.members)
        alerted = {"seapost_consumer_revision_gaps", *re.findall(r"oceanway_\w+", rules)}
        alerted.remove("oceanway_stripe_events_refused_total")  # of the API, which does not run here
        eventually(lambda: alerted <= {one.name for one in _scrape(platform.addresses.values())}, what=str(alerted))
        eventually(lambda: run(["prove", "--receipts", *config]) == ExitCode.DONE)

        calls.admit(1)
        with platform.config.open("a") as file:
            file.write("[policy]\nstuck_after_seconds = 0\nabandon_after_seconds = 0.01\n")
        capsys.readouterr()
        assert run(["status", *config, "--json"]) == ExitCode.CHECK_FAILED
        [stuck] = json.loads(capsys.readouterr().out)["stuckRuns"]
        assert (stuck["runId"], stuck["held"], stuck["cause"]) == ("call-1", "1", "not_started")
        overdue = [count_overdue(sessions[Database.BILLING], timedelta(hours=hours), 10) for hours in (0, 1)]
        assert overdue == [1, 0]
        processes.start("expiry", *supervise.OCEANWAY, "work", "expiry", "--metrics-port", str(port), *config)
        eventually(lambda: finalized(sessions[Database.BILLING]) == 2)
        assert "seapost_worker_healthy" in {one.name for one in _scrape([f"http://127.0.0.1:{port}"])}
        assert processes.end(["expiry"]) == {"expiry": 0}
        del processes.members["expiry"]
        assert run(["status", *config]) == ExitCode.DONE


@pytest.mark.scenario
@pytest.mark.req("GEN-14")
def test_a_killed_process_is_started_again_and_all_of_them_stop_in_order(
    platform: Platform, processes: Supervisor
) -> None:
    """SIGKILL ends each; its successor comes up; then SIGTERM stops every process with exit code 0."""
    sessions = platform_sessions(platform)
    for name in ("serve.metering", "dispatch.billing", "work.finalization"):
        before = processes.members[name].process.pid
        assert processes.kill(name)
        member = processes.members[name]
        assert member.process.pid not in {None, before}
        assert (member.kills, member.starts, member.crashes) == (1, 2, 0)
    assert processes.kills == 3
    eventually(lambda: len(platform_sessions(platform) - sessions) >= 3, what="sessions of the successors")
    codes = supervise.stop(processes)
    assert codes == dict.fromkeys(processes.members, 0), {
        name: processes.members[name].last_lines() for name, code in codes.items() if code
    }


@pytest.mark.scenario
def test_a_process_that_does_not_stay_up_ends_the_run(platform: Platform, processes: Supervisor) -> None:
    """A worker with a mistake in its command line is started again some times, and then told about."""
    processes.start("broken", *supervise.OCEANWAY, "serve", "core", "--config", str(platform.config))
    with pytest.raises(DemoFailed, match="exited with code 2"):
        eventually(processes.tend, what="the end of the run")
    assert processes.members["broken"].starts == CRASHES_MAX + 1
    processes.end(["broken"])
