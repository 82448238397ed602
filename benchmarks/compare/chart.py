"""Draws the README's bar chart. It has its own background, so it is readable on light and dark pages."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from html import escape
from statistics import median

from benchmarks.compare.results import Results, Sale, Scenario
from benchmarks.compare.shop import PRETIX, PRODUCTS
from benchmarks.compare.table import number

_WIDTH, _MARGIN, _BARS_X, _BAR_MAX = 720, 20, 180, 440
_ROW, _PANEL = 24, 120


@dataclass(frozen=True)
class _Panel:
    title: str
    hint: str
    scenario: Scenario
    figure: Callable[[Sale], float]
    unit: str = ""


_PANELS = (
    _Panel("API orders a second", "more is better", Scenario.API, lambda sale: sale.orders_per_s),
    _Panel("CPU for an API order", "less is better", Scenario.API, lambda sale: sale.cpu_ms_per_order, " ms"),
    _Panel(
        "CPU for a purchase through the pages",
        "less is better",
        Scenario.PAGES,
        lambda sale: sale.cpu_ms_per_order,
        " ms",
    ),
)


def svg(results: Results) -> str:
    """Return a chart of the rounds' medians, on linear scales from zero."""
    height = _PANEL * len(_PANELS) + 44
    pretix = results.facts[PRETIX].partition(",")[0]
    caption = (
        f"Veltrix {results.facts['Veltrix']} and {pretix} on the same {results.facts['cores, memory']}. "
        "Each order includes its mail."
    )
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_WIDTH} {height}" role="img" '
        'font-family="system-ui, sans-serif" font-size="14" fill="#1e293b">',
        "<title>Orders a second and CPU for an order, of Veltrix and pretix</title>",
        f'<rect width="{_WIDTH}" height="{height}" rx="8" fill="#fff"/>',
        *(line for index, panel in enumerate(_PANELS) for line in _draw(results, panel, index * _PANEL + 32)),
        f'<text x="{_MARGIN}" y="{height - 16}" font-size="12" fill="#475569">{escape(caption)}</text>',
    ]
    return "\n  ".join(lines) + "\n</svg>\n"


def _draw(results: Results, panel: _Panel, top: int) -> Iterator[str]:
    values = {
        product: median(map(panel.figure, results.sales_of(product, panel.scenario))) for product in PRODUCTS
    }
    yield (
        f'<text x="{_MARGIN}" y="{top}"><tspan font-weight="600">{panel.title}</tspan>'
        f'<tspan dx="10" font-size="12" fill="#475569">{panel.hint}</tspan></text>'
    )
    for row, product in enumerate(sorted(PRODUCTS, key=PRETIX.__eq__), 1):
        y = top + row * _ROW
        length = max(1.0, _BAR_MAX * values[product] / max(values.values()))
        colour = "#64748b" if product == PRETIX else "#059669"
        yield f'<text x="{_BARS_X - 10}" y="{y}" text-anchor="end">{product}</text>'
        yield f'<rect x="{_BARS_X}" y="{y - 13}" width="{length:.1f}" height="16" fill="{colour}"/>'
        yield f'<text x="{_BARS_X + length + 8:.1f}" y="{y}">{number(values[product])}{panel.unit}</text>'
