"""The API scenarios (stories) that compare two releases.

They need no assertions, because `Site` records every response for the comparison. If a story has two parts,
the platform is upgraded between them.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path

from tests.support.released.behaviour import bookings, manual, operations, seeded, shop, venues
from tests.support.released.behaviour.site import Site

Part = Callable[[Site], None]


def one_address(site: Site) -> None:
    """Register ten times with one e-mail address: twice with an API key, then anonymously."""
    event = shop.open_event(site)
    for public in [False] * 2 + [True] * 8:
        shop.register(site, event, "Office", "free", public=public)


def member_list(site: Site) -> None:
    """A script imports a list whose further columns describe a membership."""
    event = shop.open_event(site)
    rows = [
        "Name,Email,Category,Status,Paid,Seat,Time,Notes",
        "Ada,ada@example.org,std,Active,yes,12,10:00,Board",
        "Bob,bob@example.org,std,Pending,no,,,",
        "Cleo,cleo@example.org,std,Invited,,,,",
    ]
    site.api("POST", f"{event}/imports", "\n".join(rows))
    shop.read_everything(site)


def refunds_by_bank(site: Site) -> None:
    """A script cancels a paid order, and refunds it by a file and manually."""
    event = shop.open_event(site)
    order = shop.register(site, event, "Ada", "std", payment="transfer")
    shop.pay_by_bank(site, order, 40)
    site.api("POST", f"{order.path()}/cancel", {})
    site.api("POST", f"{event}/refund-files", {})
    site.api("POST", f"{order.path()}/money-returns", {})
    site.api("POST", f"{event}/refund-files", {})
    site.api("POST", f"{order.path()}/payments", {"amount_minor": -4000})
    shop.read_everything(site)


def passes(site: Site) -> None:
    """Somebody buys a pass with two visits, cancels a visit, and tries more visits than are left."""
    event = shop.open_event(site).rpartition("/")[2]
    body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=4", "open": True}
    series = f"/v1/series/{site.api('POST', '/v1/series', body)['id']}"
    dates = [date["event"] for date in site.api("GET", f"{series}/dates")["items"]]
    sale = site.api("POST", f"{series}/cards", {"visits": 2, "months": 12, "price": {"amount_minor": 6000}})
    order = shop.register(
        site, f"/v1/events/{sale['event']}", "Ada", "visits-2", payment="transfer", answers={"begin": True}
    )
    site.api("POST", f"{order.path()}/payments", {"amount_minor": 6000})
    visits = f"{order.path(public=True)}/visits"
    site.api("POST", visits, {"event": dates[0]}, public=True)
    for visit in site.api("GET", f"/v1/events/{dates[0]}/registrations")["items"]:
        site.api("POST", f"/v1/registrations/{visit['id']}/cancel", {})
    for date in dates[1:]:
        site.api("POST", visits, {"event": date}, public=True)
    site.api("GET", visits, public=True)


def commands(site: Site) -> None:
    """An operator's scripts run while an order awaits its bank transfer."""
    order = shop.register(site, shop.open_event(site), "Ada", "std", payment="transfer")
    for line in (
        *("audit", "audit --data missing", "audit --unknown", "config check", "config show"),
        *("key list", "key revoke unknown", "endpoint list", "endpoint show unknown", "notice list"),
        "member invite --organizer acme --email bob@example.org --name Bob --role viewer",
        "suppression add --organizer acme cleo@example.org",
        *("member list --organizer acme", "suppression list --organizer acme"),
        *(f"trace {order.id}", "trace unknown", "backup backups"),
    ):
        site.command(line)
    (backup,) = (site.directory / "backups").iterdir()
    backup.rename(site.directory / "backup")
    site.command("restore --from backup --data restored")
    site.command("restore --from missing --data empty")
    site.command("audit --data restored")


def transfer_invoiced_ticket(site: Site) -> None:
    order = site.memory.notes["order"] = shop.register(
        site, shop.open_event(site), "Ada", "std", "std", payment="transfer"
    )
    site.api("POST", f"{order.path()}/payments", {"amount_minor": 8000})
    site.api("POST", f"{order.path()}/invoices", {"buyer": shop.COMPANY})
    site.api(
        "POST", f"{order.path()}/transfer", {"seat": order.ticket_number, "contact": shop.contact("Gus")}
    )


def correct_invoice(site: Site) -> None:
    path = site.memory.notes["order"].path(public=True)
    site.api("POST", f"{path}/invoices", {"buyer": shop.COMPANY | {"street": "Ring 3"}}, public=True)


def send_same_name(site: Site) -> None:
    order = shop.register(site, shop.open_event(site), "Ada", "std", payment="at_door")
    site.api("PATCH", order.path(), {"contact": {"name": "Ada"}})


def cancel_event(site: Site) -> None:
    event = shop.open_event(site)
    shop.pay_by_bank(site, shop.register(site, event, "Ada", "std", payment="transfer"), 40)
    shop.register(site, event, "Bob", "std", payment="at_door")
    site.api("POST", f"{event}/cancel")


def stories(api_manual: Path, seeds: list[int]) -> dict[str, list[Part]]:
    pages = [
        page for page in sorted(api_manual.glob("*.md")) if page.stem != "index" and manual.examples(page)
    ]
    return {
        "one address": [one_address],
        "member list": [member_list],
        "refunds by bank": [refunds_by_bank],
        "same name": [send_same_name],
        "passes": [passes],
        "commands": [commands],
        "corrected invoice": [transfer_invoiced_ticket, correct_invoice],
        "cancelled event": [cancel_event, shop.read_everything],
        "bookings": [bookings.begin_bookings, bookings.finish_bookings],
        "seats": [venues.sell_seats, venues.change_seats],
        "slots": [venues.book_slots, venues.change_slots],
        "uploads": [venues.upload_files, venues.erase_files],
        "box office": [venues.sell_at_box_office, venues.close_box_office],
        "operations": [operations.prepare, operations.probe],
        **{f"manual {page.stem}": [partial(manual.follow, page)] for page in pages},
        **{f"seed {seed}": seeded.parts_of(seed) for seed in seeds},
    }
