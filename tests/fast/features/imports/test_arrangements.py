"""Tests of imported orders with a payment arrangement when holds expire, events are cancelled or people
rebook.

An arrangement confirms an order without a payment: it was `paid_elsewhere`, or the buyer may `pay_later`.

Most tests run an in-process platform with random seed 1. A `Player` sends the requests of a person, or of the
organizer if the person is None. Its `sightings` are the pages and mails that people have seen; only a mail
has an `address`.
"""

from __future__ import annotations

import json
from datetime import timedelta

import pytest

from tests.support.imports.files import import_file
from tests.support.money_stories.in_process import run_in_process
from tests.support.money_stories.player import PRICES, Player, Setup
from tests.support.notification.mails import CONFIRMED, event, mail_text, registration
from tests.support.platform import running_platform
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import Arranged, Arrangement
from veltrix.domain.values import replace

pytestmark = pytest.mark.extended


async def import_one_person(transport, kind, query):
    """Set up an event or series, import one person and return the scenario's `Player`."""
    player = Player(transport, Setup(kind, "100 % refund", starts_in_days=120, transfer_days=14), seed=1)
    await player.set_up()
    row = {
        "contact": player.world.add_person("Ada").contact,
        "seats": [{"category": "std"}],
        "payment": "transfer",
    }
    await player.request_ok(
        "POST", f"/v1/events/{player.events[0].id}/imports?{query}", json.dumps(row).encode()
    )
    await player.refresh_snapshot()
    return player


@pytest.mark.parametrize(
    ("query", "status"),
    [
        ("", "expired"),
        ("&arrangement=pay_later", "confirmed"),
        ("&arrangement=paid_elsewhere", "confirmed"),
    ],
)
def test_silent_import_sends_no_payment_reminder_or_expiry_mail(query, status):
    """The 24 simulated days pass the payment deadline, so an order without an arrangement expires."""

    async def scenario(transport):
        player = await import_one_person(transport, "event", f"mail=false{query}")
        for _ in range(8):
            transport.skip(timedelta(days=3))
            await player.refresh_snapshot()
        return [order.data["status"] for order in player.snapshot.registrations], player.sightings

    assert run_in_process(1, scenario) == ([status], [])


@pytest.mark.parametrize(("arrangement", "due_minor"), [("paid_elsewhere", 0), ("pay_later", PRICES["std"])])
def test_arrangement_is_kept_when_rebooking(arrangement, due_minor):

    async def scenario(transport):
        player = await import_one_person(transport, "series", f"arrangement={arrangement}")
        (old,) = player.snapshot.registrations
        await player.request_ok(
            "POST", f"/v1/registrations/{old.id}/other-dates", {"event": player.events[1].id}
        )
        (new,) = (order for order in (await player.refresh_snapshot()).registrations if order.active)
        return new.event.label, new.data["status"], new.active_items[0].get("arrangement"), new.amount("due")

    assert run_in_process(1, scenario) == ("date 2", "confirmed", arrangement, due_minor)


def test_invoice_is_refused_for_a_ticket_paid_elsewhere():
    """The invoice would state a price of zero."""

    async def scenario(transport):
        player = await import_one_person(transport, "event", "arrangement=paid_elsewhere")
        (order,) = player.snapshot.registrations
        return (await player.attempt(None, f"/v1/registrations/{order.id}/invoices", {})).problem

    assert run_in_process(1, scenario) == "payment_refused"


@pytest.mark.parametrize("kind", ["event", "series"])
def test_cancelled_event_refers_people_who_paid_elsewhere_to_the_organizer(kind):
    """The sentence must appear both in a mail (True) and on a page (False)."""

    async def scenario(transport):
        player = await import_one_person(transport, kind, "arrangement=paid_elsewhere")
        player.sightings.clear()
        await player.request_ok("POST", f"/v1/events/{player.events[0].id}/cancel", {})
        await player.refresh_snapshot()
        (person,) = player.world.people
        await player.request(person, "GET", f"/r/{person.links[-1]}?lang=en")
        texts = [(bool(sighting.address), " ".join(sighting.text.split())) for sighting in player.sightings]
        return {is_mail for is_mail, text in texts if "the organizer refunds them directly" in text}

    assert run_in_process(1, scenario) == {True, False}


def test_the_mail_about_a_cancelled_order_says_who_refunds():

    async def scenario(transport):
        player = await import_one_person(transport, "event", "arrangement=paid_elsewhere")
        player.sightings.clear()
        (order,) = player.snapshot.registrations
        await player.request_ok("POST", f"/v1/registrations/{order.id}/cancel", {})
        await player.refresh_snapshot()
        return " ".join(
            word for sighting in player.sightings if sighting.address for word in sighting.text.split()
        )

    assert "any refund comes directly from the organizer" in run_in_process(1, scenario)


def test_custom_template_shows_a_ticket_paid_elsewhere_as_paid_not_free():
    order = registration(CONFIRMED)
    ticket = replace(
        order.items[0], price_minor=0, arranged=Arranged(Arrangement.PAID_ELSEWHERE, covered_minor=2500)
    )
    text = mail_text(
        NoticeKind.CONFIRMED, replace(order, items=(ticket,)), event(), at_ms=1, template="{{ seats }}"
    )
    assert "already paid" in text and "free" not in text


@pytest.mark.parametrize(
    ("headings", "rows", "recorded_minor"),
    [
        ("Amount paid", ["55.50"], 5550),
        ("Paid,Price", ["yes,30"], 3000),
        ("Paid", ["yes"], 4000),
        ("Paid,Price,Quantity", ["yes,30,2"], 8000),
        ("Order #,Amount paid", ["7,90", "7,90"], 8000),
    ],
)
async def test_an_unambiguous_amount_is_recorded_as_paid_elsewhere(headings, rows, recorded_minor):
    """If the amount could be per ticket or per order, the event's own price is recorded instead."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        ticket = {"key": "std", "price": {"amount_minor": 4000, "currency": "EUR"}}
        event_id = await platform.open_event(categories=[ticket], payment={"at_door": True})
        lines = [f"Name,Email,{headings}", *(f"Ada,a@example.org,{row}" for row in rows)]
        (report,), _ = await import_file(platform, event_id, "\n".join(lines))
        order = await platform.ledger.registration(report["registration"])
    assert sum(ticket.covered_minor for ticket in order.items) == recorded_minor
