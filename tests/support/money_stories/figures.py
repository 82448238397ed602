"""The law that each figure is the story's own count, wherever it is shown.

The count comes from the orders as the API lists them, and from the money that moved in the story's world.
Unlike a twin, it therefore finds a mistake that all pages share.
"""

from __future__ import annotations

import io
import re
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Mapping
from decimal import Decimal

from python_calamine import CalamineWorkbook

from tests.support.console.money import figures as key_figures
from tests.support.money_stories.in_process import InProcessTransport
from tests.support.money_stories.laws import Law, Violation, recorded_money
from tests.support.money_stories.player import Player
from tests.support.money_stories.snapshot import Event, Json, Registration, Snapshot
from tests.support.site.order_page import main_text

BY_TICKET_TYPE = ("tickets", "people", "sales_minor", "due_minor")
ALL_FIGURES = (*BY_TICKET_TYPE, "to_refund_minor", "received_minor")
NAME_BY_LABEL = {
    "Tickets": "tickets",
    "People": "people",
    "Sales": "sales_minor",
    "Due": "due_minor",
    "To refund": "to_refund_minor",
    "Received": "received_minor",
    "Received so far": "received_minor",
}

Sighting = tuple[str, Mapping[str, int], Mapping[str, int]]
"""Where figures are shown, those figures, and the story's count."""


async def figures_equal_the_count(player: Player) -> list[Violation]:
    counts = {event: _count(player, event) for event in player.events}
    sightings = [sighting async for sighting in _in_api(player, counts)]
    sightings += [sighting async for sighting in _in_sales_report(player, counts)]
    if isinstance(player.transport, InProcessTransport):  # a cluster shows only its API
        sightings += [sighting async for sighting in _in_console(player, counts)]
        sightings += [sighting async for sighting in _in_mail_and_command(player.transport, counts)]
    return [
        Violation(Law.FIGURES, f"{name} is wrong in {where}", f"{value} instead of {count[name]}")
        for where, shown, count in sightings
        for name, value in shown.items()
        if value != count[name]
    ]


def _count(player: Player, event: Event) -> Counter[str]:
    count = Counter[str]()
    for order in player.snapshot.registrations:
        if order.event is not event:
            continue
        count["taken"] += len(order.tickets)
        if "seats" not in player.setup.venue:  # otherwise add-ons have a pool of their own
            count["taken"] += sum("addon_to" in item for item in order.active_items)
        people = order.tickets if order.data["status"] == "confirmed" else []
        if event.cancelled:
            used = {item.get("part_of", item["number"]) for item in people if item.get("checked_in_at")}
            people = [item for item in people if item.get("part_of", item["number"]) in used]
        if "booked_with" not in order.data:
            count["tickets"] += sum("part_of" not in item for item in people)
        count["people"] += sum(item["category"] != player.pass_ticket_type for item in people)
        count.update(_money_of(player.snapshot, order))
    return count


def _money_of(snapshot: Snapshot, order: Registration) -> dict[str, int]:
    rows = [row for row in snapshot.journal if row["registration"] == order.id and row["entry"]]

    def held_in(pot: str, items: Iterable[Json] | None = None) -> int:
        """Return the money in a pot, or its part for these items."""
        numbers = None if items is None else {item["number"] for item in items}
        balance = 0
        for row in rows:
            for side, sign in (("to", 1), ("from", -1)):
                is_counted = numbers is None or row["entry"][f"{side}_seat"] in numbers
                if row["entry"][f"{side}_pot"] == pot and is_counted:
                    balance += sign * row["amount_minor"]
        return balance

    paid = order.amount("paid")
    received = {"received_minor": paid + held_in("disputed")}
    if order.event.cancelled:
        donations = [item for item in order.data["seats"] if "donation" in item]
        sales = held_in("fee") + held_in("price", donations)
        return received | {"sales_minor": sales, "to_refund_minor": paid - sales}
    is_held = order.data["status"] == "held"
    reserved = [item for item in order.active_items if is_held or item["status"] == "held"]
    sales = order.amount("total") - sum(item["price"]["amount_minor"] for item in reserved)
    paid_sales = held_in("fee") + held_in("price") - held_in("price", reserved)
    return received | {
        "sales_minor": sales,
        "due_minor": sales - paid_sales,
        "to_refund_minor": held_in("undecided") + held_in("owed") + held_in("sending"),
    }


def _total(parts: Iterable[Mapping[str, int]], names: Iterable[str]) -> dict[str, int]:
    listed = list(parts)
    return {name: sum(part[name] for part in listed) for name in names}


async def _in_api(player: Player, counts: dict[Event, Counter[str]]) -> AsyncIterator[Sighting]:
    for event, count in counts.items():
        path = f"/v1/events/{event.id}"
        summary, report = await player.read(f"{path}/summary"), await player.read(f"{path}/report")
        yield "a summary", _total([summary["figures"]], ALL_FIGURES), count
        lists = {"a summary's tickets": summary["tickets"]}
        lists |= {f"a report's {name}": report[name] for name in ("tickets", "products", "days")}
        for where, rows in lists.items():
            yield where, _total((row["figures"] for row in rows), BY_TICKET_TYPE), count
        yield "the seats", _total([(await player.read(f"{path}/seats"))["places"]], ["taken"]), count
        download = await player.request_ok("GET", f"{path}/report-workbook")
        workbook = CalamineWorkbook.from_filelike(io.BytesIO(download.content))
        for sheet in ("Tickets", "Days"):
            yield f"the sheet {sheet}", _column_sums(workbook.get_sheet_by_name(sheet).to_python()), count
    total = _total(counts.values(), ALL_FIGURES)
    yield "the orders", _total([total], ["received_minor"]), {"received_minor": recorded_money(player)}
    finances = _total((await player.read("/v1/journal/totals"))["items"], ["refund_minor"])
    yield "the journal's totals", {"to_refund_minor": finances["refund_minor"]}, total
    if series := await _series_of(player):
        by_currency = (await player.read(f"/v1/series/{series}/money"))["figures"]
        yield "a series", _total(by_currency.values(), ALL_FIGURES), total
    owed = (await player.export_accounting(player.months()[-1])).sheet("Owed at month end")
    yield "the books", {"to_refund_minor": sum(round(row[-1] * 100) for row in owed)}, total


async def _in_sales_report(player: Player, counts: dict[Event, Counter[str]]) -> AsyncIterator[Sighting]:
    total, period = _total(counts.values(), ALL_FIGURES), _whole_period(player)
    for date in ("sale", "event"):
        (sales,) = (await player.read(f"/v1/sales-report?{period}&date={date}"))["currencies"]
        postponed = [sales["postponed"]] if sales["postponed"] else []
        yield f"Reports by date of {date}", _total([sales["total"], *postponed], ALL_FIGURES), total
        for table in ("months", "events", "categories", "referrals"):
            rows = [row["figures"] for row in sales[table]]
            yield f"the {table} of Reports by date of {date}", _total(rows + postponed, ALL_FIGURES), total
    for event, count in counts.items():
        (sales,) = (await player.read(f"/v1/sales-report?{period}&event={event.id}"))["currencies"]
        yield "Reports for one event", _total([sales["total"]], ALL_FIGURES), count
    download = await player.request_ok("GET", f"/v1/sales-report-workbook?{period}")
    workbook = CalamineWorkbook.from_filelike(io.BytesIO(download.content))
    for sheet in workbook.sheet_names:
        headings, *rows, total_row = workbook.get_sheet_by_name(sheet).to_python()
        yield f"the sheet {sheet}", _column_sums([headings, *rows]), total
        yield f"the total of the sheet {sheet}", _column_sums([headings, total_row]), total


def _whole_period(player: Player) -> str:
    """Return the query for a period that has all sales and all events."""
    first_year, last_year = (int(player.months()[index][:4]) for index in (0, -1))
    return f"from={first_year}-01-01&to={last_year + 1}-12-31"


async def _in_console(player: Player, counts: dict[Event, Counter[str]]) -> AsyncIterator[Sighting]:
    total = _total(counts.values(), ALL_FIGURES)
    async with player.transport.console() as member:
        for event, count in counts.items():
            for tab in ("", "/reports", "/payments"):
                page = await member.open(f"/console/events/{event.id}{tab}")
                assert member.page.status_code == 200, page
                yield f"the page {tab or '/overview'}", _on_page(page), count
        yield "Reports", _on_page(await member.open(f"/console/reports?{_whole_period(player)}")), total
        yield "Finances", _on_page(await member.open("/console/finances")), total
        if series := await _series_of(player):
            yield "a series' page", _on_page(await member.open(f"/console/series/{series}/money")), total
        elif sales := re.search(r"€[\d,.]*\d(?!.*€)", main_text(await member.open("/console"))):
            yield "the list of events", {"sales_minor": _number(sales[0])}, total


async def _in_mail_and_command(
    transport: InProcessTransport, counts: dict[Event, Counter[str]]
) -> AsyncIterator[Sighting]:
    rows = {row["id"]: row for row in await transport.listed_events()}
    lines = await transport.summary_lines()
    for event, count in counts.items():
        places = rows[event.id]["places"]
        yield "veltrix events", {"taken": places["taken"]}, count
        if line := lines.get(event.id):
            shown = {"tickets": line.tickets, "sales_minor": _number(line.paid or "0")}
            if not places["private_slots"]:  # otherwise the mail counts slots
                shown["taken"] = line.taken
            yield "the daily mail", shown, count


async def _series_of(player: Player) -> str | None:
    return (await player.read(f"/v1/events/{player.events[0].id}")).get("series")


def _column_sums(sheet: list[list]) -> dict[str, int]:
    headings, *rows = sheet
    sums = {}
    for label, factor in (("Tickets", 1), ("People", 1), ("Sales", 100)):
        sums[NAME_BY_LABEL[label]] = sum(round(row[headings.index(label)] * factor) for row in rows)
    return sums


def _on_page(page: str) -> dict[str, int]:
    """Return a page's key figures, and the terms of its equation."""
    terms = dict(re.findall(r'<span>[=+−]? ?([\w ]+) <b class="number">([^<]+)</b></span>', page))
    shown = terms | key_figures(page)
    return {NAME_BY_LABEL[label]: _number(text) for label, text in shown.items() if label in NAME_BY_LABEL}


def _number(text: str) -> int:
    """Parse a count, or an amount into cents."""
    number = Decimal(text.replace("€", "").replace(",", "").replace("−", "-"))
    return int(number * 100 if "€" in text else number)
