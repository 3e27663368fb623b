"""The chart of a run as SVG: one panel per workload, one bar per system, longest first; plain text, no library."""

from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from typing import Final

from benchmarks.entrants import APPEND_MANY, APPEND_ONE, DRAIN, LATENCY, RAW, RIVALS
from benchmarks.formatting import paired
from benchmarks.results import Results
from benchmarks.rounds import Rounds

WIDTH: Final = 920
LABEL_WIDTH: Final = 230
VALUE_WIDTH: Final = 110
BAR_HEIGHT: Final = 16
ROW_HEIGHT: Final = 22
PANEL_GAP: Final = 26
TITLE_HEIGHT: Final = 30
MARGIN: Final = 16
BASELINE: Final = 12
LEGEND_PLACES: Final = (0, 350, 530)

PANELS: Final = (
    ("insert", "Drain, handler inserts a row: rate relative to PgQueuer", False),
    (APPEND_ONE, "Append, 1 per transaction: rate relative to PgQueuer", False),
    (APPEND_MANY, "Append, 100 per transaction: rate relative to PgQueuer", False),
    (DRAIN, "Drain, empty handler, one process: rate relative to PgQueuer", False),
    (LATENCY, "Append to handler at 50 per second: p50 relative to PgQueuer (shorter is better)", True),
)
NAMES: Final = {"insert": "seapost", "batch": "seapost, batch handler"}
OURS: Final = "#3f51b5"
RIVAL: Final = "#90a4ae"
LIMIT: Final = "#cfd8dc"


@dataclass(frozen=True, slots=True)
class Bar:
    """One system in one panel."""

    name: str
    value: float
    text: str
    colour: str


def chart(results: Results) -> str:
    """The SVG document."""
    panels = [(title, bars) for name, title, slow in PANELS if (bars := _bars(results.rounds(name), slow=slow))]
    body: list[str] = []
    top = MARGIN
    for title, bars in panels:
        body += _panel(title, bars, top)
        top += TITLE_HEIGHT + ROW_HEIGHT * len(bars) + PANEL_GAP
    height = top - PANEL_GAP + MARGIN + ROW_HEIGHT
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}"',
            f'viewBox="0 0 {WIDTH} {height}" role="img" font-family="system-ui, sans-serif" font-size="13">',
            "<title>Appends, drains and latency of every measured system</title>",
            f'<rect width="{WIDTH}" height="{height}" fill="#ffffff"/>',
            *body,
            *_legend(height - MARGIN),
            "</svg>",
            "",
        ]
    )


def _bars(rounds: Rounds, *, slow: bool) -> list[Bar]:
    """Paired ratios, not rates: the systems ran for different numbers of rounds. Only converged ones."""
    colours = {one.name: RIVAL for one in RIVALS} | {RAW.name: LIMIT}
    bars = [
        Bar(NAMES.get(name, name), ratio.value, paired(ratio), colours.get(name, OURS))
        for name in rounds.samples
        if (ratio := rounds.ratio(name)) and ratio.is_converged
    ]
    if bars:
        bars.append(Bar(rounds.reference, 1, "1 ×", RIVAL))
    return sorted(bars, key=lambda bar: bar.value, reverse=not slow)


def _panel(title: str, bars: Sequence[Bar], top: float) -> list[str]:
    longest = max(bar.value for bar in bars)
    room = WIDTH - 2 * MARGIN - LABEL_WIDTH - VALUE_WIDTH
    lines = [f'<text x="{MARGIN}" y="{top + BASELINE}" font-weight="600" fill="#212121">{escape(title)}</text>']
    for place, bar in enumerate(bars):
        y = top + TITLE_HEIGHT + place * ROW_HEIGHT
        length = max(1.0, room * bar.value / longest)
        left = MARGIN + LABEL_WIDTH
        lines += [
            f'<text x="{left - 8}" y="{y + BASELINE}" text-anchor="end" fill="#424242">{escape(bar.name)}</text>',
            f'<rect x="{left}" y="{y}" width="{length:.1f}" height="{BAR_HEIGHT}" rx="2" fill="{bar.colour}"/>',
            f'<text x="{left + length + 6:.1f}" y="{y + BASELINE}" fill="#424242">{bar.text}</text>',
        ]
    return lines


def _legend(y: float) -> list[str]:
    lines: list[str] = []
    for place, (text, colour) in enumerate(
        (
            ("Seapost, with receipts and delivery records", OURS),
            ("other systems", RIVAL),
            ("raw SQL limit", LIMIT),
        )
    ):
        x = MARGIN + LEGEND_PLACES[place]
        lines += [
            f'<rect x="{x}" y="{y - 11}" width="12" height="12" rx="2" fill="{colour}"/>',
            f'<text x="{x + 18}" y="{y}" fill="#424242">{text}</text>',
        ]
    return lines
