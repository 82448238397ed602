"""Upgrade scenarios for reserved seats, time slots, file uploads and the box office.

Each is a pair of functions, run before and after the upgrade, that share `site.memory.notes`. `Site` records
the responses, which are compared between releases.
"""

from __future__ import annotations

from typing import Any

from tests.support.released.behaviour import shop
from tests.support.released.behaviour.site import Site
from tests.support.slots import programme_item

PDF = b"%PDF-1.4\n1 0 obj<</Type/Catalog>>endobj\ntrailer<</Root 1 0 R>>\n%%EOF\n"


def _order(site: Site, event: str, name: str, *tickets: shop.Json, **fields: Any) -> shop.Order:
    order = shop.register(site, event, name, seats=tickets, payment="at_door", **fields)
    assert order != shop.Order(), f"The order of {name} was refused."
    return order


def sell_seats(site: Site) -> None:
    """Two buyers choose the same seat, a party gets the best seats, and another party has to wait."""
    event = shop.open_event(
        site,
        hall="= Stalls\n[room]\nA-B: 1-3",
        choose_spots=True,
        pools=[{"key": "room", "capacity": 6}],
        categories=shop.EVENT["categories"][:1],
        waitlist={"size": 5},
    )
    ada, _ = (_order(site, event, name, {"category": "std", "spot": "Stalls/A/1"}) for name in ("Ada", "Bob"))
    party = _order(site, event, "Cleo", *[{"category": "std"}] * 3)
    _order(site, event, "Dan", *[{"category": "std"}] * 2)
    site.memory.notes |= {"event": event, "ada": ada, "party": party}


def change_seats(site: Site) -> None:
    """A cancellation seats the waiting party, and a buyer changes seats and transfers the ticket."""
    event, ada, party = (site.memory.notes[name] for name in ("event", "ada", "party"))
    site.api("POST", f"{party.path(public=True)}/cancel", {}, public=True)
    for seat in ("Stalls/B/1", "Stalls/B/3", "Stalls/Z/9"):
        site.api("POST", f"{ada.path()}/spots", {"seats": [{"seat": ada.ticket_number, "spot": seat}]})
    site.api("POST", f"{ada.path()}/transfer", {"seat": ada.ticket_number, "contact": shop.contact("Gus")})
    site.api("GET", f"{event}/spots", public=True)
    shop.read_everything(site)


def book_slots(site: Site) -> None:
    """Visitors choose an entry time and a meal time, and one waits. An order without a time is refused."""
    programme = [programme_item("entry", "19:00", "std", capacity=3), programme_item("meal", "20:00", "meal")]
    event = site.memory.notes["event"] = shop.open_event(site, programme=programme, waitlist={"size": 5})
    for name, slot in (("Ada", "meal/1"), ("Bob", "meal/1"), ("Cleo", "meal/3")):
        ticket = {"category": "std", "slot": "entry/1", "timed_addons": [{"category": "meal", "slot": slot}]}
        site.memory.notes[name] = _order(site, event, name, ticket)
    shop.register(site, event, "Dan", "std", payment="at_door")


def change_slots(site: Site) -> None:
    """A visitor frees a slot by moving, and the organizer cancels a booked slot."""
    event, ada = site.memory.notes["event"], site.memory.notes["Ada"]
    move = {"seat": ada.ticket_number, "category": "meal", "slot": "meal/2"}
    site.api("POST", f"{ada.path(public=True)}/move", move, public=True)
    site.api("POST", f"{event}/slots/cancel", {"slots": ["meal/3"]})
    site.api("GET", f"{event}/slots", public=True)
    shop.read_everything(site)


def upload_files(site: Site) -> None:
    """One buyer uploads a required form. An order without the form and a file of another type are refused."""
    question = {"key": "consent", "label": "Consent form", "kind": "file", "required": True}
    event = site.memory.notes["event"] = shop.open_event(site, form={"questions": [question]})
    path = f"{event}/answer-files"
    headers = {"content-type": "application/pdf"}
    site.send("POST", path, content=b"no document", headers=headers)
    answer = site.send("POST", path, content=PDF, headers=headers).json()["answer"]
    site.memory.notes["order"] = _order(site, event, "Ada", {"category": "std"}, answers={"consent": answer})
    shop.register(site, event, "Bob", "free")


def erase_files(site: Site) -> None:
    """The organizer can download the form until the buyer is erased."""
    event, order = site.memory.notes["event"], site.memory.notes["order"]
    file = f"{order.path()}/answer-file?question=consent"
    for path in (file, f"{event}/answer-files", f"{event}/answer-archive"):
        site.api("GET", path)
    site.api("POST", f"{event}/erasures", {"email": shop.contact("Ada")["email"]})
    site.api("GET", file)


def sell_at_box_office(site: Site) -> None:
    """The box office takes cash and a card, reserves a ticket, and undoes a mistaken sale."""
    site.use_new_key("door")
    event = site.memory.notes["event"] = shop.open_event(site)

    def sell(scan_id: str, *ticket_types: str, **fields: Any) -> shop.Json:
        basket = {"scan_id": scan_id, "seats": [{"category": key} for key in ticket_types]} | fields
        return site.api("POST", f"{event}/door-sales", basket)

    sell("sale-in-cash", "std", paid_by="at_door", check_in=True)
    site.memory.notes["ticket"] = sell("sale-by-card", "std", "vip", paid_by="terminal")["codes"][0]
    site.memory.notes["reservation"] = sell("reservation", "std", **shop.contact("Ada"))["registration"]
    mistake = sell("sale-by-mistake", "vip", paid_by="at_door")["registration"]
    site.api("POST", f"{event}/door-sales/{mistake}/undo", {"scan_id": "undo-mistake"})
    sell("walk-in", "std", name="Bob", check_in=True)


def close_box_office(site: Site) -> None:
    """The box office collects the money for the reservation, refunds a ticket, and counts the takings."""
    event, ticket, reservation = (site.memory.notes[name] for name in ("event", "ticket", "reservation"))
    payment = {"scan_id": "payment-1", "registration": reservation, "amount_minor": 4000}
    site.api("POST", f"{event}/door-payments", payment)
    site.api("POST", f"{event}/door-refunds", {"scan_id": "refund-1", "ticket": ticket})
    site.api("GET", f"{event}/door-summary")
    shop.read_everything(site)
