"""The report names absent systems, missed goals and figures that did not converge."""

import re
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from benchmarks import capacity, contest, entrants, headline, in_django, report
from benchmarks.__main__ import measure, starting_point
from benchmarks.burst import Burst
from benchmarks.chart import chart
from benchmarks.components import BROKER, DISPATCHER, INBOX, OUTBOX, Usage
from benchmarks.contest import Contest
from benchmarks.entrants import APPEND_ONE, DRAIN, LATENCY, PGQUEUER, Entrant
from benchmarks.formatting import quantity
from benchmarks.goals import goals_table
from benchmarks.handlers import against_celery, against_outbox, against_redis, peers, queue_tasks
from benchmarks.publish import BEGIN, END, MANUAL, RESULTS, SCALING, NothingToPublish, publish, publish_part, write
from benchmarks.results import Results
from benchmarks.rounds import Rounds, Sample
from benchmarks.sections import SECTIONS
from benchmarks.settings import FULL, QUICK
from seapost.harness.percentiles import percentile
from tests.kit.tree import ROOT


def _rounds(ours: list[float], theirs: float) -> Rounds:
    samples = {"seapost": [Sample(value, 412.0, 301.0) for value in ours], "pgqueuer": [Sample(theirs, 200, 100)] * 4}
    return Rounds("pgqueuer", samples=samples, failures={"oban": "not run: the package oban is not installed"})


def _of(contestant: str, ours: list[float], theirs: float) -> Rounds:
    return Rounds("peer", samples={contestant: [Sample(value) for value in ours], "peer": [Sample(theirs)] * 4})


def _results(name: str = "full") -> Results:
    """A run in which Seapost appends slower than PgQueuer and drains erratically, and one rival is not there."""
    workloads = {
        APPEND_ONE: _rounds([603] * 4, 700),
        DRAIN: _rounds([30_000, 30_000, 10_000, 10_000], 10_000),
        LATENCY: _rounds([6] * 4, 4),
    }
    return Results(
        machine={"cores": "2", "python": "3.11.2", "seapost": "0.2", "load before the run": "0.1"},
        server={"postgresql": "18"},
        settings=replace(FULL, name=name),
        systems=Contest(workloads),
        bursts={"seapost": Burst(60, 20, [80, 60, 60, 40]), "procrastinate": Burst(60, 15, [60] * 4)},
        sizes={"storage": 1_530},
    )


@pytest.mark.parametrize(
    "row",
    [
        "Append, 1 per transaction, psycopg, against PgQueuer | ≥ 0.9 × | 0.86 × | **missed**, by 4%",
        "Append to handler, p50, psycopg, against PgQueuer | ≤ 1.1 × | 1.5 × | **missed**, by 36%",
        "Drain, empty handler, against PgQueuer | ≥ 1.5 × | † | met, by 33%; did not converge",
        "Rate kept under an old snapshot, Orbit | ≥ 0.9 × | – | not measured",
        "four workers against one | ≥ 3.5 × | 3 × | **missed**, by 14%",
        "with its receipt | ≤ 1,700 B | 1,530 B | met, by 10%",
    ],
)
def test_a_goal_says_what_was_measured_and_by_how_much(row) -> None:
    """A missed goal is marked, and an unmeasured one is not passed off as met."""
    assert f" {row} |" in goals_table(_results())


def test_the_page_has_cpu_beside_rates_and_names_who_did_not_run() -> None:
    """Figures have two significant digits."""
    page = report.page(_results())
    assert "| seapost | 600/s | 0.86 × | 0.86, 0.86 | 4 | 410 µs | 300 µs |" in page
    assert "| oban | not run: the package oban is not installed |" in page


def test_the_lone_event_is_a_time_and_django_names_its_own_rival() -> None:
    """The lone event's figure is a time, so its goal is a ceiling."""
    lone = {"lone": [Sample(3_000, 1_000, 2_000)] * 4, "pgqueuer": [Sample(2_000, 900, 1_100)] * 4}
    django = {"django": [Sample(400)] * 4, "procrastinate": [Sample(200)] * 4}
    handlers = {"django": Rounds("procrastinate", samples=django), "lone": Rounds("pgqueuer", samples=lone)}
    results = replace(_results(), handlers=handlers)
    assert "| Seapost | 3,000 µs | 1.5 × | 1.5, 1.5 | 4 | 1,000 µs | 2,000 µs |" in report.page(results)
    assert "| Procrastinate | as `django` | 200/s | reference |" in report.page(results)
    assert "| ≤ 1.2 × | 1.5 × | **missed**, by 25% |" in goals_table(results)


def test_tasks_have_their_rows_and_goals_after_a_run_is_saved(tmp_path):
    """A wait is a time, and a system that is not installed has no size."""
    tasks = {
        queue_tasks.BACKLOG: _of("atomic", [400] * 4, 200),
        queue_tasks.RANKED: _of("three priorities", [99] * 4, 100),
        queue_tasks.WAIT: _of("seapost", [30] * 4, 6),
    }
    sizes = dict(zip(queue_tasks.KEEPERS, (1_700, 1_800, None, 500), strict=True))
    replace(_results(), tasks=tasks, sizes=sizes).save(tmp_path)
    page, goals = report.page(saved := Results.load(tmp_path)), goals_table(saved)
    assert "| atomic | 400/s | 2 × |" in page
    assert "| seapost | 30 ms | 5 × |" in page
    kept = re.findall(r"kept per finished task .* \| (.*) \|", report.overview(saved))
    assert kept == ["1,700 B", "1,800 B", "–", "500 B"]
    assert "atomic tasks, against Procrastinate | ≥ 2.5 × | 2 × | **missed**, by 20% |" in goals
    assert "three priorities | ≥ 0.9 × | 0.99 × | met, by 10% |" in goals


def test_a_django_project_has_its_section_and_goals(tmp_path):
    """Times and round trips are ceilings."""
    results, trips = _results(), {in_django.MIGRATE: {"seapost": 660.0, "procrastinate": 329.0}}
    results.django = in_django.Comparison({in_django.TEST: _of("seapost", [120.0] * 4, 100.0)}, trips)
    results.save(tmp_path)
    page, goals = report.page(saved := Results.load(tmp_path)), goals_table(saved)
    assert "| `migrate` on a new database | – | 660 | – | 329 |" in page.partition("## In a Django project")[2]
    assert "against Django alone | ≤ 1.5 × | 1.2 × | met, by 20% |" in goals
    assert "| ≤ 600 round trips | 660 round trips | **missed**, by 10% |" in goals


def test_the_readme_keeps_a_ratio_that_did_not_converge() -> None:
    """An explained mark replaces it."""
    summary = headline.summary(replace(_results(), tasks={queue_tasks.DJANGO: _of("seapost", [60, 60, 20, 20], 700)}))
    assert "| Drain rate of Django's tasks | † |" in summary
    assert "† replaces" in summary


def test_the_chart_has_a_bar_for_each_figure() -> None:
    """Two converged ratios and their references; the three in the legend and the background are not bars."""
    assert len(re.findall(r'<rect [^>]*height="16"', chart(_results()))) == 4


def _copy_pages(root: Path) -> None:
    """The real pages, so that a test fails if one moves or loses its place for figures."""
    (root / "docs/assets").mkdir(parents=True)
    for name in (MANUAL, RESULTS, SCALING):
        (root / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / name, root / name)


def test_only_a_complete_full_run_is_published(tmp_path: Path) -> None:
    """The text around generated figures is kept, and a refusal writes nothing."""
    built, readme = tmp_path / "built", tmp_path / "README.md"
    _copy_pages(tmp_path)
    readme.write_text("no markers")
    for results, reason in (
        (None, "there is no report"),
        (_results("quick"), "a quick one"),
        (replace(_results(), pending=["large"]), "benchmarks large"),
        (_results(), "README.md must contain"),
    ):
        if results:
            write(results, built)
        with pytest.raises(NothingToPublish, match=reason):
            publish(built, tmp_path)
    assert (tmp_path / RESULTS).read_bytes() == (ROOT / RESULTS).read_bytes()
    readme.write_text(f"above{BEGIN}stale{END}below")
    files = {path.name: path.read_text(encoding="utf-8") for path in publish(built, tmp_path)}
    assert "](../assets/bench.svg)" in files["benchmarks.md"]
    assert headline.figures(_results()) in files["benchmarks.md"]
    assert "| 20,000/s | † | 3, 1 |" in files["benchmark-results.md"]
    assert "**missed**" in (built / "goals.md").read_text(encoding="utf-8")
    assert not any("missed" in text for text in files.values())
    assert files["bench.svg"].startswith("<svg")
    assert headline.summary(_results()) in files["README.md"]
    assert "| seapost | 60.0 s | 20.0 s | 3.00 × | 80, 60, 60, 40 |" in files["benchmark-results.md"]
    assert re.findall("above|stale|below", files["README.md"]) == ["above", "below"]


def _published(root: Path) -> tuple[Path, Path]:
    """The page and the README after a full run of an older version."""
    page, readme = root / RESULTS, root / "README.md"
    _copy_pages(root)
    old = replace(_with_relay(), machine=_results().machine | {"seapost": "0.1"})
    page.write_text(BEGIN + report.page(old) + END, encoding="utf-8")
    (root / MANUAL).write_text(BEGIN + headline.figures(old) + report.overview(old) + END, encoding="utf-8")
    readme.write_text(BEGIN + headline.summary(old) + END, encoding="utf-8")
    return page, readme


def _with_tasks() -> Results:
    """Dramatiq is the fastest on Redis at draining, Huey at enqueueing, and PgQueuer drains faster than all."""

    def rounds(*rates):
        samples = {one.name: [Sample(rate, 20, 150, mib=64)] * 4 for one, rate in rates}
        return against_redis.against_fastest(Rounds(peers.TASKIQ.name, samples=samples))

    ours = (peers.ASYNC, 6_000), (peers.PLAIN, 4_000)
    workloads = {
        against_redis.EMPTY: rounds(*ours, (peers.TASKIQ, 2_000), (peers.DRAMATIQ, 2_500), (peers.PGQUEUER, 12_000)),
        against_redis.ENQUEUE: rounds((peers.PLAIN, 1_000), (peers.TASKIQ, 4_000), (peers.HUEY, 10_000)),
    }
    redis = against_redis.Comparison(workloads, dict.fromkeys(peers.PEERS, "some 1.0"), "7.0")
    tasks = {queue_tasks.BACKLOG: _of("plain", [400] * 4, 100), queue_tasks.DJANGO: _of("seapost", [190] * 4, 100)}
    return replace(_results(), tasks=tasks, redis=redis, pending=["systems", "large"])


def test_tasks_are_divided_by_the_fastest_queue_on_redis(tmp_path):
    """Each figure has its memory and its durability beside it, also after the run is saved."""
    _with_tasks().save(tmp_path)
    page, goals = report.page(saved := Results.load(tmp_path)), goals_table(saved)
    assert "| seapost, `def` | 4,000/s | 1.6 × | 1.6, 1.6 | 4 | 20 µs | 150 µs | 64 MiB | on disk; survives" in page
    assert re.search(r"Huey, `def` \| 10,000/s \| reference .* in memory; lost with its worker", page)
    assert "`async def` tasks, against the fastest on Redis | ≥ 2.2 × | 2.4 × | met, by 9% |" in goals
    assert "| ≤ 65 MiB | 64 MiB | met, by 2% |" in goals


def test_tasks_are_published_alone(tmp_path):
    """Both sections and the headline name their own version. The rest stays, and publishing twice adds nothing."""
    page, readme = _published(tmp_path)
    before = page.read_text(encoding="utf-8")
    write(_with_tasks(), tmp_path / "built")
    for _ in range(2):
        publish_part(tmp_path / "built", tmp_path, "tasks")
    text = page.read_text(encoding="utf-8")
    assert re.findall(r"Seapost 0\.\d|separate run|## Tasks", text) == [
        *("Seapost 0.1", *("## Tasks", "separate run", "Seapost 0.2") * 2)
    ]
    assert before[len(BEGIN) : before.index("## Tasks")] in text
    assert before[before.index("## Celery") : -len(END)] in text
    assert re.findall(r"Seapost 0\.\d", readme.read_text(encoding="utf-8")) == ["Seapost 0.2"]
    manual = (tmp_path / MANUAL).read_text(encoding="utf-8")
    assert re.findall(r"Seapost 0\.\d|## Storage", manual) == ["Seapost 0.2", "Seapost 0.1", "## Storage"]


def test_a_short_incomplete_or_failed_part_is_not_published(tmp_path):
    """Without one of the peers, another would pass for the fastest."""
    files, failed = _published(tmp_path), _with_tasks()
    before = [one.read_bytes() for one in files]
    failed.rounds(against_redis.EMPTY).failures[peers.HUEY.name] = "failed: exited with 1"
    for results, reason in (
        (replace(_with_tasks(), settings=QUICK), "full size"),
        (replace(_with_tasks(), pending=["tasks"]), "section tasks: not run"),
        (failed, "Huey, `def`: failed"),
    ):
        write(results, tmp_path / "built")
        with pytest.raises(NothingToPublish, match=reason):
            publish_part(tmp_path / "built", tmp_path, "tasks")
    assert [one.read_bytes() for one in files] == before


def _with_relay() -> Results:
    def rounds(alone, brokerless, relayed):
        values = {against_celery.RELAY: relayed, "seapost": brokerless, against_celery.REDIS: alone}
        return Rounds(against_celery.REDIS, samples={name: [Sample(one)] * 4 for name, one in values.items()})

    workloads = {
        against_celery.DRAIN: rounds(400, 240, 200),
        against_celery.DELAY: rounds(1_000, 300, 250),
        against_celery.CPU: rounds(4_000, 6_000, 8_800),
    }
    return replace(_results(), celery=against_celery.Comparison("here.", workloads))


def test_the_readme_leads_with_tasks_and_keeps_its_losses():
    """It has five rows, and names the fastest queue on Redis of each workload."""
    summary = headline.summary(_with_tasks())
    assert re.findall(r"^\| ([^|]+) \|.*\| (.*) × \|$", summary, re.MULTILINE) == [
        ("Fastest on Redis (Dramatiq)", "2.4 ×, 1.6"),
        ("Procrastinate", "4"),
        ("django-tasks-db", "1.9"),
        ("PgQueuer", "0.5"),
        ("Fastest on Redis (Huey)", "0.1"),
    ]
    assert "Redis enqueues faster" in summary


def test_the_relays_cost_is_published_against_celery_alone(tmp_path):
    """CPU is a time, so the least comes first. Publishing twice adds no row, and a failed relay is refused."""
    built, (page, _) = tmp_path / "built", _published(tmp_path)
    write(results := _with_relay(), built)
    for _ in range(2):
        publish_part(built, tmp_path, "celery")
    text = page.read_text(encoding="utf-8")
    assert "separate run, of `make bench SECTIONS=celery` with Seapost 0.2, here." in text
    assert "| seapost, relay to Redis | 200/s | 0.5 × |" in text
    assert re.findall(r"^\| ([^|]+) \| (\S+) µs \| (\S+)", text, re.MULTILINE) == [
        ("Celery on Redis", "4,000", "reference"),
        ("seapost", "6,000", "1.5"),
        ("seapost, relay to Redis", "8,800", "2.2"),
    ]
    results.rounds(against_celery.CPU).failures[against_celery.RELAY] = "failed: exited with 1"
    write(results, built)
    with pytest.raises(NothingToPublish, match="failed"):
        publish_part(built, tmp_path, "celery")


def test_the_relays_peer_has_rows_for_wins_and_losses():
    """Each figure is a time, so a ratio above 1 is a loss."""
    results, peer = _with_relay(), against_outbox.OUTBOX
    for workload, ours in (against_outbox.BACKLOG, 400), (against_outbox.CALLER_IN_TRANSACTION, 1_600):
        samples = {against_celery.RELAY: [Sample(ours)] * 4, peer: [Sample(1_000)] * 4}
        results.celery.workloads[workload] = Rounds(peer, samples=samples)
    assert "| seapost, relay to Redis | 400 µs | 0.4 × |" in report.celery_section(results)
    assert "| seapost, relay to Redis | 1,600 µs | 1.6 × |" in report.celery_section(results)


@pytest.mark.parametrize("section", ["celery", "redis"])
def test_a_section_is_skipped_without_redis(tmp_path, monkeypatch, section):
    """The page gives the reason."""
    monkeypatch.setenv("PATH", str(tmp_path))
    SECTIONS[section](FULL, results := _results(), print)
    assert "No figures (not run: redis-server is not installed)." in report.page(results)


def test_sections_survive_a_failure_and_an_interruption(tmp_path):
    """The failed one can be repeated alone, but only at the same sizes. The DSN is never saved."""

    def fail(*_):
        raise OSError("disk full")

    def succeed(_settings, results, _say):
        results.sizes = {"storage": 0.5}

    def interrupt(*_):
        raise KeyboardInterrupt

    settings = replace(FULL, dsn="password=secret")
    sections = {"large": fail, "snapshot": succeed, "orbit": interrupt}
    with pytest.raises(KeyboardInterrupt):
        measure(sections, settings, starting_point(settings, None), tmp_path)
    saved = Results.load(tmp_path)
    assert (saved.failures, saved.pending.count("orbit")) == ({"large": "failed: OSError: disk full"}, 1)
    with pytest.raises(ValueError, match="other sizes"):
        starting_point(replace(settings, rows=1_000), saved)
    with pytest.raises(ValueError, match="or Seapost"):
        starting_point(settings, replace(saved, machine=saved.machine | {"seapost": "0.1"}))
    measure({"large": lambda *_: None}, settings, starting_point(settings, saved), tmp_path)
    saved = Results.load(tmp_path)
    assert (saved.failures, saved.sizes["storage"], saved.settings.dsn) == ({}, 0.5, "given")


def test_a_rival_on_another_interpreter_is_refused(tmp_path, monkeypatch):
    """The reason names the other version."""
    python = tmp_path / "python"
    python.write_text("#!/bin/sh\necho 3.99.0\n")
    python.chmod(0o755)
    monkeypatch.setattr(entrants, "RIVAL_PYTHON", python)
    assert "not 3.99.0" in PGQUEUER.missing()


@pytest.mark.parametrize(
    ("component", "usage", "cells"),
    [
        (DISPATCHER, Usage(50e-6), "8.33 | – | – | 9 processes"),
        (OUTBOX, Usage(1_200e-6, 3_000, 2_000), "200 | 300 MB/s | 17.3 TB | 13 shards"),
        (INBOX, Usage(30e-6, 1_000, 500), "5 | 100 MB/s | 4.32 TB | 10 shards"),
        (BROKER, Usage(30e-6, written_bytes=6_500), "5 | 650 MB/s | – | 7 nodes"),
    ],
)
def test_the_tightest_limit_sizes_a_component(component, usage, cells):
    """One core per process, cores per server, rate per shard, and write bandwidth."""
    assert capacity.figures({"case": {component: [usage]}}).endswith(f"| {component} | {cells} |")


@pytest.mark.parametrize(
    ("value", "unit", "text"),
    [(31_090.6, "/s", "31,091/s"), (2e4, "", "20,000"), (2.921, "ms", "2.92 ms"), (6.22e-5, "", "0.0000622")],
)
def test_numbers_have_units_and_no_exponent(value, unit, text):
    """Large and small alike."""
    assert quantity(value, unit) == text


def test_percentiles_are_figures_that_were_measured() -> None:
    """The p99 of a hundred is the largest, and of one the only one."""
    assert percentile([float(n) for n in range(1, 101)], 99) == 99.0
    assert percentile([7.0], 99) == 7.0


def _absent(_: Entrant) -> str:
    return "no such thing"


def test_an_absent_system_is_no_reason_to_stop(monkeypatch: pytest.MonkeyPatch) -> None:
    """A run of nobody but an absent rival ends with its reason, without touching a server."""
    said: list[str] = []
    monkeypatch.setattr(Entrant, "missing", _absent)
    rounds = contest.run(QUICK, "", [PGQUEUER], said.append).workloads[DRAIN]
    assert (rounds.failures, rounds.samples) == ({"pgqueuer": "not run: no such thing"}, {})
