"""Formats the results as Markdown tables. A cell is empty if its sale has not been measured."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from statistics import median

from benchmarks.compare.results import Results, Sale, Scenario
from benchmarks.compare.shop import PRETIX, PRODUCTS

Row = Sequence[str]


def number(value: float) -> str:
    """Round to three significant digits, but keep all digits before the point."""
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def markdown(results: Results) -> str:
    tables = [
        _table(("Machine and versions", ""), results.facts.items()),
        _table(("pretix's tuning", "API orders a second", "Purchases a second"), _tuning_rows(results)),
        *(
            _table((f"One {scenario}: median (range)", *PRODUCTS), _round_rows(results, scenario))
            for scenario in (Scenario.API, Scenario.PAGES)
        ),
        _table(("The competition", *PRODUCTS), _competition_rows(results)),
    ]
    return "\n\n".join(tables)


def _tuning_rows(results: Results) -> Iterator[Row]:
    for workers, sales in results.tuning.items():
        yield workers, *(number(sale.orders_per_s) for sale in sales)


def _round_rows(results: Results, scenario: Scenario) -> Iterator[Row]:
    rounds = [results.sales_of(product, scenario) for product in PRODUCTS]
    pretix = results.sales_of(PRETIX, scenario)

    def row(label: str, cell: Callable[[list[Sale]], str]) -> Row:
        return label, *(cell(sales) if sales else "" for sales in rounds)

    def spread(label: str, figure: Callable[[Sale], float]) -> Row:
        return row(label, lambda sales: _spread([figure(sale) for sale in sales]))

    def ratio(label: str, figure: Callable[[Sale], float], *, is_cost: bool) -> Row:
        def cell(sales: list[Sale]) -> str:
            ours, theirs = median(map(figure, sales)), median(map(figure, pretix)) if pretix else 0.0
            return number(theirs / ours if is_cost else ours / theirs) if ours and theirs else ""

        return row(label, cell)

    yield row("Load", lambda sales: f"{len(sales)} × {sales[0].people:,}, {sales[0].at_once} at a time")
    yield spread("Orders a second, until the last mail", lambda sale: sale.orders_per_s)
    yield ratio("Times as many as pretix", lambda sale: sale.orders_per_s, is_cost=False)
    yield spread("CPU for an order with its mail, ms", lambda sale: sale.cpu_ms_per_order)
    yield ratio("Times less than pretix", lambda sale: sale.cpu_ms_per_order, is_cost=True)
    yield spread("Cores used by the product", lambda sale: sale.cpu.product_s / sale.duration_s)
    yield spread("Cores used by the load generator", lambda sale: sale.cpu.generator_s / sale.duration_s)
    yield spread("Cores used by other programs", lambda sale: sale.cpu.others_cores)
    yield row("Errors", lambda sales: f"{sum(sale.error_count for sale in sales):,}")
    yield row("Database and mails", _check)


def _competition_rows(results: Results) -> Iterator[Row]:
    competitions = [results.sales_of(product, Scenario.COMPETITION) for product in PRODUCTS]
    cells: dict[str, Callable[[Sale], str]] = {
        "Load": lambda sale: f"{sale.people:,} at once for {sale.capacity:,} tickets",
        "Tickets in the database": lambda sale: f"{sale.stored_tickets:,}",
        "Oversold tickets": lambda sale: f"{sale.oversold:,}",
        "Wait for a ticket: median, longest": lambda sale: _waits(sale.ticket_waits_s),
        "Wait for “sold out”: median, longest": lambda sale: _waits(sale.sold_out_waits_s),
        "Error pages": lambda sale: f"{sale.error_count:,}",
        "People without a result": _without_result,
        "Until the last result and mail": lambda sale: f"{number(sale.duration_s)} s",
        "CPU": lambda sale: f"{number(sale.cpu.product_s)} s",
        "Database and mails": lambda sale: _check([sale]),
    }
    for label, cell in cells.items():
        yield label, *(cell(sales[0]) if sales else "" for sales in competitions)


def _spread(values: list[float]) -> str:
    middle = number(median(values))
    return f"{middle} ({number(min(values))} to {number(max(values))})" if len(values) > 1 else middle


def _waits(waits_s: list[float]) -> str:
    return f"{number(median(waits_s))} s, {number(max(waits_s))} s" if waits_s else ""


def _without_result(sale: Sale) -> str:
    return f"{sale.without_result:,} after {number(sale.answered_s)} s" if sale.without_result else "0"


def _check(sales: list[Sale]) -> str:
    return "; ".join(text for sale in sales for text in sale.discrepancies) or "agree"


def _table(head: Row, body: Iterable[Row]) -> str:
    rows = [head, *body]
    widths = [max(3, *map(len, column)) for column in zip(*rows, strict=True)]
    rows.insert(1, ["-" * width for width in widths])
    return "\n".join(f"| {' | '.join(map(str.ljust, row, widths))} |" for row in rows)
