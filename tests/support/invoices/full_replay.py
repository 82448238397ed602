"""The law of the books: an export equals one from all of the ledger's invoices and the whole journal."""

from itertools import groupby

from veltrix.adapters.memory import MemoryJournal
from veltrix.domain.history.accounts import order_of_invoice
from veltrix.features.invoices.accounting_sources import SourceLoader, Sources
from veltrix.features.invoices.content import read_texts
from veltrix.features.invoices.monthly_report import MonthlyReport, ReportDocument
from veltrix.features.journal.closed_months import ClosedMonths, ClosingStore, next_month
from veltrix.features.journal.journal import scan_rows
from veltrix.foundation.records.fact_reader import yield_to_event_loop
from veltrix.ports.journal import Cursor, JournalBatch, MonthFilter, RowFilter
from veltrix.ports.paging import all_events, registration_pages
from veltrix.ports.queries import Filter


async def _all_sources(ports, organizer: str) -> Sources:
    events = {view.event.id: view.event async for view in all_events(ports.queries, organizer)}
    documents = [
        ReportDocument(event, registration.id, order_of_invoice(registration, invoice), invoice, texts)
        for event in events.values()
        async for page in registration_pages(ports.queries, Filter(event.id))
        for registration, all_texts in zip(page, await read_texts(ports.vault, page), strict=True)
        for invoice, texts in zip(registration.invoices or (), all_texts, strict=True)
    ]
    rows = [row async for row in scan_rows(ports.journal, RowFilter(organizer))]
    facts = [list(of_fact) for _, of_fact in groupby(rows, lambda row: (row.partition, row.seq))]
    return Sources(events, documents, facts)


def _contents(sources: Sources, month: str, closed: ClosedMonths, position: dict[int, int]) -> dict:
    titles = {event.id: event.spec.title for event in sources.events.values()}
    if month in closed.closings:
        position = closed.closings[month].position
    report = MonthlyReport(month, closed, position, titles, sources.events, sources.documents)
    for rows in sources.rows_by_fact:
        report.add_fact(rows)
    orders = [cash.entry.order for cash in report.cash_entries] + [
        amount.order for amount in report.open_amounts()
    ]
    return {
        "documents": [(document.invoice, document.texts) for document in report.documents],
        "payments": report.cash_entries,
        "invoice numbers": [report.invoice_names([order]) for order in orders],
        "sales": report.sales,
        "sums": dict(report.sums()),
        "taxes": report.taxes(),
        "open amounts": report.open_amounts(),
        "open invoices": [summary for _, summary in report.open_invoices("en")],
        "closing": report.closing(0, {}),
    }


async def books_differences(platform, organizer: str = "acme") -> list[str]:
    base = platform.service.foundation
    return await replay_differences(base.ports, base.signer, base.journal, base.orders, organizer)


async def replay_differences(ports, signer, journal, orders, organizer: str) -> list[str]:
    """Compare each month with data and the two after it, with the stored closings and without any."""
    position = await journal.catch_up()
    everything = await _all_sources(ports, organizer)
    months = {row.row.day[:7] for rows in everything.rows_by_fact for row in rows}
    months |= {document.invoice.date[:7] for document in everything.documents}
    for _ in range(2):
        months |= set(map(next_month, months))
    stored = await ClosingStore(ports.documents, signer, ports.entropy).load(organizer)
    loader = SourceLoader(ports, orders)
    differences = []
    for closed in (stored, ClosedMonths([])) if stored.closings else (stored,):
        for month in sorted(months):
            selected = await loader.load(organizer, month, closed, position, yield_to_event_loop)
            actual = _contents(selected, month, closed, position)
            differences += [
                f"{name} of {month} with {sorted(closed.closings)} closed: {actual[name]}, not {expected}"
                for name, expected in _contents(everything, month, closed, position).items()
                if actual[name] != expected
            ]
    for month in ("", *sorted(months)):
        totals = await journal.totals(MonthFilter(organizer, month=month))
        if totals != (replayed := await _replayed_totals(everything, MonthFilter(organizer, month=month))):
            differences.append(f"totals of {month}: {totals}, not {replayed}")
    return differences


async def _replayed_totals(everything: Sources, selection: MonthFilter) -> dict:
    """The adapter in memory stores no sums, and adds up all rows."""
    store = MemoryJournal()
    await store.append(
        0, Cursor(), Cursor(1), JournalBatch([row for rows in everything.rows_by_fact for row in rows])
    )
    return await store.totals(selection)
