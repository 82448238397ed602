"""The law that the figures of a finished sale are the season's own count."""

from __future__ import annotations

from tests.support.season.law import BrokenLaw
from tests.support.season.world import Sale


async def check_figures(sale: Sale) -> None:
    """Compare what each operation shows with the orders that the steps have noted. Raises `BrokenLaw`."""
    organizer, path = sale.organizer, sale.event.path
    tickets = sum(len(order.ticket_numbers) for order in sale.orders)
    count = {"tickets": tickets, "people": tickets, "due_minor": 0}
    count["sales_minor"] = sum(order.kept_minor for order in (*sale.orders, *sale.bookings))
    event = await organizer.get(path)
    if series := event.get("series"):
        booked = sum(len(order.dates) for order in sale.bookings)
        count["tickets"] += booked
        count["people"] = booked + sum(len(order.dates) for order in sale.orders)
        shown = {"series": (await organizer.get(f"/v1/series/{series}/money"))["figures"].values()}
    else:
        report = await organizer.get(f"{path}/report")
        shown = {
            "summary": [(await organizer.get(f"{path}/summary"))["figures"]],
            "report by ticket type": [row["figures"] for row in report["products"]],
            "report by day": [row["figures"] for row in report["days"]],
        }
    first_year = int(event["created_at"][:4])
    scope = f"series={series}" if series else f"event={event['id']}"
    period = f"from={first_year}-01-01&to={first_year + 1}-12-31"
    (sales,) = (await organizer.get(f"/v1/sales-report?{scope}&{period}"))["currencies"]
    shown["organization's report"] = [row["figures"] for row in sales["months"]]
    for where, rows in shown.items():
        sums = {name: sum(row[name] for row in rows) for name in count}
        if sums != count:
            raise BrokenLaw(f"the {where} has {sums} instead of {count}")
