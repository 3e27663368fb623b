"""The geometry of the SVG charts, on a canvas of 100 by 100 units."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass

from seapost.console.formats import MISSING, number


@dataclass(frozen=True)
class Chart:
    """A line or stacked bar chart, drawn by the `ui.chart` macro.

    Attributes:
        labels: one for each position on the x axis.
        series: up to four named lists of values, each as long as `labels`. None leaves a gap.
        format: writes a value with its unit.
    """

    title: str
    labels: Sequence[str]
    series: Mapping[str, Sequence[float | None]]
    _: KW_ONLY
    bars: bool = False
    format: Callable[[float], str] = number

    @property
    def top(self) -> float:
        """The upper end of the y axis, a round number; 0 if there is nothing to draw."""
        columns = ([max(value or 0, 0) for value in column] for column in zip(*self.series.values(), strict=True))
        peak = max((sum(column) if self.bars else max(column) for column in columns), default=0)
        if not peak:
            return 0
        unit = 10.0 ** math.floor(math.log10(peak))
        return next((step * unit for step in (1, 2, 4, 6, 8) if step * unit >= peak), 10 * unit)

    def paths(self) -> list[str]:
        """The SVG path of each series."""
        width, scale = 100 / len(self.labels), 100 / self.top
        floors = [100.0] * len(self.labels)
        paths: list[str] = []
        for values in self.series.values():
            path = ""
            for index, value in enumerate(values):
                height = max(value or 0, 0) * scale
                if self.bars and height:
                    path += f"M{(index + 0.12) * width:.2f} {floors[index]:.2f}"
                    path += f"v{-height:.2f}h{width * 0.76:.2f}v{height:.2f}z"
                    floors[index] -= height
                elif not self.bars and value is not None:
                    x, y = (index + 0.5) * width, 100 - height
                    joined = index > 0 and values[index - 1] is not None
                    # A line starts with a short stroke, so that a single value is visible.
                    path += f"L{x:.2f} {y:.2f}" if joined else f"M{x - width * 0.4:.2f} {y:.2f}H{x:.2f}"
            paths.append(path)
        return paths

    def describe(self, index: int) -> str:
        """The values at one position, for its tooltip."""
        values = ((name, values[index]) for name, values in self.series.items())
        text = ", ".join(f"{name} {MISSING if value is None else self.format(value)}" for name, value in values)
        return f"{self.labels[index]}: {text}"
