"""Draws the samples of the endurance benchmark as an SVG picture, with one panel for each series."""

from __future__ import annotations

import html
import itertools
import math
from typing import Iterator, NamedTuple

from endurance_verdict import CYCLES, PHASES, SERIES, Points, Run, Verdict

WIDTH, TOP, ROW_HEIGHT, PLOT_HEIGHT, LEFT, RIGHT = 800, 58, 140, 86, 52, 28
PIXELS_PER_POINT = 1.5
PHASE_NAMES = {"burst": "Full speed", "throttle": "Throttled link", "restart": "A node is down"}
STYLE = """text { font: 12px Helvetica, Arial, sans-serif; fill: #1c2b30 }
.head { font-weight: bold; font-size: 13px } .end { text-anchor: end } .middle { text-anchor: middle }
.axis { fill: #5c6b70; font-size: 11px } .failed { fill: #b3261e } .grid { stroke: #cfd6d9; stroke-width: 0.6 }
.burst { fill: #e3eefa } .throttle { fill: #fdebd0 } .restart { fill: #ddd5e8 }
.first, .second { fill: none; stroke-width: 1.4; stroke-linejoin: round }
.range { fill: #00796b; opacity: 0.15 } .first { stroke: #00796b } .second { stroke: #c2410c; stroke-dasharray: 4 3 }"""


class Panel(NamedTuple):
    title: str
    names: list[str]  # A third series is the upper end of a range that begins at the first series.
    column: int
    row: int
    columns: int = 1


def text(x: float, y: float, words: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" class="{style}">{html.escape(words)}</text>'


def round_up(value: float) -> float:
    unit = 10 ** math.floor(math.log10(value))
    return next(step * unit for step in (1, 2, 3, 4, 6, 8, 10) if step * unit >= value)


def axis_text(value: float) -> str:
    return f"{value / 1e6:g}M" if value >= 1e6 else f"{value / 1e3:g}k" if value >= 1e3 else f"{value:g}"


def peaks(points: Points, seconds: float) -> Points:
    """Keeps the highest point of each span, so that a long run stays readable and hides no peak."""
    spans = itertools.groupby(points, lambda point: point[0] // seconds)
    return [max(span, key=lambda point: point[1]) for _, span in spans]


def draw_panel(run: Run, panel: Panel, verdicts: dict[str, Verdict]) -> Iterator[str]:
    width = panel.columns * WIDTH // 2 - LEFT - RIGHT
    lines = [peaks(run.points(name), PIXELS_PER_POINT * run.seconds / width) for name in panel.names]
    top = round_up(max([1.0, *(value for line in lines for _, value in line)]))
    yield f'<g transform="translate({LEFT + panel.column * WIDTH // 2} {TOP + 24 + panel.row * ROW_HEIGHT})">'
    yield text(0, -9, panel.title, "head")
    if panel.names[0] in SERIES:
        verdict = verdicts[panel.names[0]]
        yield text(width, -9, verdict.text.partition(";")[0], "end axis" if verdict.passed else "end failed")
    for cycle, (phase, (begin, end)) in itertools.product(range(CYCLES), PHASES.items()):
        yield (f'<rect x="{(cycle + begin) * width / CYCLES:.1f}" width="{(end - begin) * width / CYCLES:.1f}" '
               f'height="{PLOT_HEIGHT}" class="{phase}"/>')
    for share in (0, 0.5, 1):
        yield f'<path d="M0 {PLOT_HEIGHT * (1 - share):g} h{width}" class="grid"/>'
        yield text(-6, PLOT_HEIGHT * (1 - share) + 4, axis_text(top * share), "axis end")
    for cycle in range(CYCLES + 1):
        label = f"{run.seconds * cycle / CYCLES / 60:.3g}" + (" min" if cycle == CYCLES else "")
        yield text(width * cycle / CYCLES, PLOT_HEIGHT + 15, label, "axis middle")

    def places(line: Points) -> str:
        return " ".join(f"{width * t / run.seconds:.1f},{PLOT_HEIGHT * (1 - value / top):.1f}" for t, value in line)

    for upper in filter(None, lines[2:]):
        yield f'<polygon points="{places(lines[0] + upper[::-1])}" class="range"/>'
    for line, style in zip(lines, ("first", "second")):
        yield f'<polyline points="{places(line)}" class="{style}"/>'
    yield "</g>"


def draw_legend() -> Iterator[str]:
    for x, (phase, name) in zip((LEFT, 156, 276), PHASE_NAMES.items()):
        yield f'<rect x="{x}" y="35" width="18" height="12" class="{phase}"/>' + text(x + 24, 45, name)
    for x, style, name in ((420, "first", "Lag that clients measure"), (620, "second", "Lag that nodes report")):
        yield f'<path d="M{x} 41 h22" class="{style}"/>' + text(x + 28, 45, name)


def plot(run: Run, verdicts: dict[str, Verdict]) -> str:
    lag = Panel("Lag between regions, s", ["lag", "reported_lag", "lag_max"], 0, 0, columns=2)
    titles = {"commands": "Commands a second",
              **{name: series.title for name, series in SERIES.items() if name not in lag.names}}
    panels = [lag, *(Panel(titles[name], [name], index % 2, 1 + index // 2) for index, name in enumerate(titles))]
    height = TOP + (panels[-1].row + 1) * ROW_HEIGHT
    title = "{}: three regions of three nodes, with {:,.0f} commands a second between the bursts".format(
        run.header["version"].splitlines()[0].capitalize(), run.header["rate"])
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
        'role="img">', f"<title>{html.escape(title)}</title>", f"<style>{STYLE}</style>",
        f'<rect width="{WIDTH}" height="{height}" rx="8" fill="white"/>', text(LEFT, 22, title, "head"), *draw_legend(),
        *(part for panel in panels for part in draw_panel(run, panel, verdicts)), "</svg>\n"])
