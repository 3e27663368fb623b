"""The report names absent systems, missed goals and the workloads where a rival leads."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from benchmarks import capacity, contest, entrants, report
from benchmarks.__main__ import measure, starting_point
from benchmarks.chart import chart
from benchmarks.components import BROKER, DISPATCHER, INBOX, OUTBOX, Usage
from benchmarks.contest import Measured
from benchmarks.decay import Decay
from benchmarks.entrants import APPEND_MANY, APPEND_ONE, DRAIN, LATENCY, PGQUEUER, RAW, RIVALS, SEAPOST, Entrant
from benchmarks.formatting import quantity
from benchmarks.goals import goals
from benchmarks.publish import BEGIN, END, NothingToPublish, publish, write
from benchmarks.results import Results
from benchmarks.settings import FULL, QUICK
from orbit.bench.deliveries import DeliveryFigures, DeliverySettings
from orbit.bench.tables import OrbitFigures
from seapost.harness.percentiles import percentile


def _results(name: str = "full") -> Results:
    """A run in which pgqueuer appends faster and drains slower than Seapost, and one rival is not there."""
    absent = next(one for one in RIVALS if one.name == "oban")
    return Results(
        machine={"cores": "2", "python": "3.11.2"},
        server={"postgresql": "18"},
        settings=replace(FULL, name=name),
        systems=[
            Measured(RAW, figures={APPEND_ONE: [1_000.0], APPEND_MANY: [10_000.0], DRAIN: [40_000.0]}),
            Measured(
                SEAPOST, figures={APPEND_ONE: [600.0], APPEND_MANY: [3_000.0], DRAIN: [20_000.0, 16_000.0, 4_000.0]}
            ),
            Measured(PGQUEUER, figures={APPEND_ONE: [700.0], DRAIN: [12_000.0], LATENCY: [4.0, 5.0, 6.0]}),
            Measured(absent, absent="not run: needs Python ≥ 3.12"),
        ],
        old_snapshot=Decay(rate=0.95, claim=1.5, settle=1.0),
    )


def test_a_goal_says_what_was_measured_and_by_how_much() -> None:
    """Medians against medians; a missed goal is marked, an unmeasured one is not passed off as met."""
    rows = {row.text: row for row in goals(_results())}
    drain = rows["drain: seapost, against raw SQL"]
    assert (drain.measured, drain.verdict) == (0.4, "**missed**, by 33%")
    assert rows["old snapshot, 200,000 churned: rate kept"].verdict == "met, by 6%"
    assert rows["old snapshot, 200,000 churned: claim p50"].met is False
    assert rows["WAL, inbox receipt"].verdict == "not measured"


def test_every_row_where_a_rival_leads_is_listed() -> None:
    """Only the append is lost, to our best form of that workload."""
    assert report.losses(_results()) == [(APPEND_ONE, "pgqueuer", 700.0, SEAPOST.name, 600.0)]
    assert "| append 1/tx | pgqueuer 1.2 × |" in report.page(_results())


def test_the_page_names_who_did_not_run() -> None:
    """A rival that is absent has its row, with the reason."""
    assert "| oban | not run: needs Python ≥ 3.12 |" in report.page(_results())


def test_the_chart_has_a_bar_for_each_figure() -> None:
    """Nine medians make nine bars; the three in the legend and the background are not bars."""
    assert len(re.findall(r'<rect [^>]*height="16"', chart(_results()))) == 9


def test_only_a_complete_full_run_is_published(tmp_path: Path) -> None:
    """The text around generated figures is kept, and a refusal writes nothing."""
    built, pages, readme = tmp_path / "built", tmp_path / "docs/benchmarks", tmp_path / "README.md"
    pages.mkdir(parents=True)
    (tmp_path / "docs/assets").mkdir()
    for name in ("results.md", "scaling.md"):
        (pages / name).write_text(BEGIN + END)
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
    assert (pages / "results.md").read_text() == BEGIN + END
    readme.write_text(f"above{BEGIN}stale{END}below")
    files = {path.name: path.read_text(encoding="utf-8") for path in publish(built, tmp_path)}
    assert "](../assets/bench.svg)" in files["results.md"]
    assert "| 16,000/s (4,000–20,000) |" in files["results.md"]
    assert "**missed**" in (built / "goals.md").read_text(encoding="utf-8")
    assert not any("missed" in text for text in files.values())
    assert files["bench.svg"].startswith("<svg")
    assert "| 600/s | 700/s | 0.86 × |" in files["README.md"]
    assert re.findall("above|stale|below", files["README.md"]) == ["above", "below"]


def test_sections_survive_a_failure_and_an_interruption(tmp_path):
    """The failed one can be repeated alone, but only at the same sizes. The DSN is never saved."""

    def fail(*_):
        raise OSError("disk full")

    def succeed(_settings, results, _say):
        results.old_snapshot = Decay(0.5, 1, 1)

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
    measure({"large": lambda *_: None}, settings, starting_point(settings, saved), tmp_path)
    saved = Results.load(tmp_path)
    assert (saved.failures, saved.old_snapshot.rate, saved.settings.dsn) == ({}, 0.5, "given")


def test_a_rival_on_another_interpreter_is_refused(tmp_path, monkeypatch):
    """The reason names the other version."""
    python = tmp_path / "python"
    python.write_text("#!/bin/sh\necho 3.99.0\n")
    python.chmod(0o755)
    monkeypatch.setattr(entrants, "RIVAL_PYTHON", python)
    assert "not 3.99.0" in PGQUEUER.missing()


@pytest.mark.req("orbit:P6-05")
def test_warm_up_cannot_meet_the_old_snapshot_goal():
    """The run ends three times as fast as it began, yet at 60% of its control."""
    runs = [
        DeliveryFigures(DeliverySettings(deliveries=10), 100, 100, 100),
        DeliveryFigures(DeliverySettings(), 4_000, 1_000, 5_000),
        DeliveryFigures(DeliverySettings(hold_snapshot=True), 3_000, 1_000, 3_000),
    ]
    rows = {row.text: row for row in goals(replace(_results(), orbit=OrbitFigures(deliveries=runs)))}
    kept = rows["Orbit: old snapshot held, rate kept"]
    assert (kept.measured, kept.met) == (0.6, False)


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
    return "not run: no such thing"


def test_an_absent_system_is_no_reason_to_stop(monkeypatch: pytest.MonkeyPatch) -> None:
    """A run of nobody but an absent rival ends with its reason, without touching a server."""
    said: list[str] = []
    monkeypatch.setattr(Entrant, "missing", _absent)
    (measured,) = contest.run(QUICK, "", [PGQUEUER], said.append)
    assert (measured.absent, measured.figures) == ("not run: no such thing", {})
