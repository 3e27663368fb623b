"""The report printed at the end of a run."""

from collections.abc import Sequence

from rich.console import Console
from rich.table import Table

from orbit.demo.evidence import Evidence
from orbit.demo.platform import ROLES
from orbit.history.verdict import Verdict
from seapost.harness import Incident, Supervisor


def show(
    console: Console,
    *,
    incidents: Sequence[Incident],
    processes: Supervisor,
    evidence: Evidence,
    verdict: Verdict,
    seconds: float,
) -> None:
    """Print the injected faults, the processes, the history's verdict and any defects."""
    happened = Table("second", "fault", "target", "effect", title="injected faults", title_justify="left")
    for incident in incidents:
        happened.add_row(f"{incident.at_seconds:.1f}", incident.what, incident.target, incident.effect)
    console.print(happened)
    lives = Table("process", "starts", "kills", "exited unexpectedly", title="processes", title_justify="left")
    for member in processes.members.values():
        lives.add_row(member.name, str(member.starts), str(member.kills), str(member.crashes))
    console.print(lives)
    console.print(
        f"{evidence.tasks:,} tasks produced {evidence.results:,} results; {len(ROLES)} subscribers received "
        f"{evidence.deliveries:,} deliveries in {seconds:.0f} s, with {evidence.redelivered:,} "
        f"redeliveries;\n{evidence.met:,} of these were deduplicated by the inbox"
    )
    checks = Table("guarantee", "checked", "violations", title="checks of the history", title_justify="left")
    for invariant, count in verdict.checked.items():
        checks.add_row(invariant.promise, f"{count:,}", f"{verdict.found[invariant]:,}")
    console.print(checks)
    clean = "no violations" if verdict.holds else "[red]broken[/]"
    console.print(f"history of {verdict.lines:,} lines: {clean}")
    for violation in verdict.violations:
        console.print(
            f"[red]violated: {violation.invariant.promise}.[/] {violation.subject}: {violation.detail}", markup=True
        )
    for defect in evidence.defects:
        console.print(f"[red]defect[/] {defect}", markup=True)
