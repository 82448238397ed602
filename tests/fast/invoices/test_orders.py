"""Tests that invoices belong to orders: ticket transfers and rebookings change neither an invoice's total
nor its recipient.
"""

from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from tests.support.house import a_house, person, strong_key
from tests.support.invoices.bookings import invoices
from tests.support.invoices.business import ADDRESS, SELLER, invoiced, paid
from tests.support.payments.shop import a_shop, eventually
from tests.support.series.bookings import book, booking, paid_dates
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import a_series
from tests.support.series.series import dates as dates_of
from veltrix.domain import limits
from veltrix.domain.commands import Actor, AdoptRules, Envelope
from veltrix.domain.decider import NEWEST_RULES
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.orders import order_of
from veltrix.invoices.bills import orders_of
from veltrix.records.bookings import BookingEntry, BookingStage, booking_records

PRICE = 2500
BOB = {"name": "Bob", "email": "bob@example.org"}
OTHER = {"name": "Other Ltd"}


@pytest.fixture(autouse=True)
def _without_quiet_time(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_QUIET_S", 0.0)


@asynccontextmanager
async def occurrences(details=SELLER, **platform_options):
    """Yield a platform with invoicing set up, and the event ids of a series."""
    async with a_house(**platform_options) as house:
        await house.adopted()
        await house.organizer.put("/v1/invoice-details", json=details)
        series = await a_series(house, event=await house.open_event(**TIMES, **PRICED), changeable_until=24)
        yield house, [occurrence["event"] for occurrence in await dates_of(house, series)]


async def post(house, registration, action, **body):
    path, headers = f"/v1/registrations/{registration}/{action}", {"idempotency-key": strong_key()}
    response = await house.organizer.post(path, json=body, headers=headers)
    assert response.is_success, response.text
    return response.json()


async def ordered(house, event, seats=1, *, pays=True):
    """Create a registration that is invoiced to a company, and return its id."""
    body = person("Ada", seats, payment="at_door", invoice=ADDRESS)
    registration = (await house.register(event, body)).json()["registration"]["id"]
    if pays:
        await paid(house, registration, seats * PRICE)
    return registration


async def booked(house, events):
    """Book the events, wait for the invoice, and return the registration ids."""
    links = [
        entry["link"]
        for entry in (await book(house, booking(events, payment="at_door", invoice=ADDRESS))).json()["dates"]
    ]
    await eventually(lambda: invoices(house, links[0]))
    return [
        (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]["id"] for link in links
    ]


async def split_off(house, registration, index=-1):
    seat = (await house.ledger.registration(registration)).seats[index].number
    await post(house, registration, "transfer", contact=BOB, seat=seat)
    return received_id(registration, seat)


async def rebooked(house, registration, event):
    await post(house, registration, "other-dates", event=event)
    return (await house.ledger.registration(registration)).account.rebooked.to


async def refunded(house, registration):
    await post(house, registration, "cancel")
    await paid(house, registration, -PRICE)


async def link_of(house, registration):
    return house.signer.link(registration, (await house.ledger.registration(registration)).holder)


async def documents(house, registration):
    """Wait for pending corrections, and return each document's recipient and signed total."""

    async def are_correct():
        stored, bills = await house.ledger.registration(registration), house.service.base.billing.bills
        return not any([(await bills.load(stored, order)).is_outdated() for order in orders_of(stored)])

    await eventually(are_correct)
    items = (await house.organizer.get(f"/v1/registrations/{registration}/invoices")).json()["items"]
    return [
        (item["buyer"]["name"], -item["total_minor"] if item["cancels"] else item["total_minor"])
        for item in items
    ]


def to_company(*ticket_counts):
    """Return the expected `documents()` for these ticket counts. A negative count is a credit note."""
    return [(ADDRESS["name"], count * PRICE) for count in ticket_counts]


async def adopt_newest_rules(house):
    adopt = Envelope(
        "cmd_" + "9" * 32, "", "", AdoptRules(NEWEST_RULES), Actor.SYSTEM, house.clock.now_ms(), ""
    )
    await house.service.base.submitter.gateway.append_and_wait(adopt, 0, limits.WAIT_MAX_S, "")


@pytest.mark.parametrize("rules_version", [10, NEWEST_RULES])
async def test_a_new_holder_cannot_replace_the_buyers_invoice(rules_version):
    async with occurrences(rules_version=rules_version) as (house, events):
        registration = await ordered(house, events[0])
        await post(house, registration, "transfer", contact=BOB)
        link = await link_of(house, registration)
        assert (await invoiced(house, link, OTHER, 403))["type"].endswith("organizer_must_change")
        assert await invoices(house, link) == []
        assert await documents(house, registration) == to_company(1)


async def test_buyer_and_new_holder_each_have_their_own_invoice():
    async with occurrences() as (house, events):
        registration = await ordered(house, events[0])
        order = order_of(await house.ledger.registration(registration))
        await post(house, registration, "transfer", contact=BOB)
        await post(house, registration, "seats", category="std")
        link, order_link = await link_of(house, registration), house.signer.order_link(registration, 1)
        [holder_invoice] = (await invoiced(house, link, {}))["items"]
        assert (holder_invoice["buyer"]["name"], holder_invoice["total_minor"]) == ("Bob", PRICE)
        for reader, statuses in ((link, [404, 200]), (order_link, [200, 404])):
            path = f"/v1/registrations/{reader}/invoices"
            assert [
                (await house.public.get(f"{path}/{number}/xml")).status_code for number in (1, 2)
            ] == statuses
        await invoiced(house, order_link, {})
        await post(house, registration, "invoices", buyer=ADDRESS, order=order)
        assert await documents(house, registration) == [
            *to_company(1, -1), ("Ada", PRICE), ("Ada", -PRICE), *to_company(1), ("Bob", PRICE),
        ]  # fmt: skip


async def test_a_new_holder_who_rebooks_leaves_the_invoice_with_its_buyer(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_QUIET_S", 3_600.0)
    async with occurrences() as (house, events):
        registration = await ordered(house, events[0])
        transferred = await split_off(house, registration)
        assert await documents(house, transferred) == to_company(1)
        new_registration = await rebooked(house, transferred, events[1])
        assert await documents(house, new_registration) == to_company(1, -1, 1)
        assert await invoices(house, await link_of(house, new_registration)) == []
        assert len(await invoices(house, await link_of(house, registration))) == 3
        *_, (invoice, texts) = await house.service.features.invoices.read(
            await house.ledger.registration(registration)
        )
        [line], day = invoice.lines, (await house.ledger.event(events[1])).event.spec.starts_local[:10]
        assert (line.day, invoice.starts, invoice.paid_minor) == (day, day, PRICE)
        assert texts.names[line.seats[0]] == "Ada"


async def test_a_corrected_address_reaches_the_registration_that_issues_the_invoices():
    """After a rebooking, the original registration still issues the invoices and its contact gets the
    corrections.
    """
    async with occurrences() as (house, events):
        registration = await ordered(house, events[0])
        new_registration = await rebooked(house, registration, events[1])
        await house.organizer.patch(
            f"/v1/registrations/{new_registration}", json={"contact": {"email": "a@example.com"}}
        )
        original = (await house.organizer.get(f"/v1/registrations/{registration}")).json()
        assert original["contact"]["email"] == "a@example.com"
        for ref in (registration, new_registration):
            assert await invoices(house, await link_of(house, ref))


async def test_a_date_of_a_booking_that_is_transferred_and_rebooked_stays_invoiced(monkeypatch):
    async with occurrences(partitions=3) as (house, events):
        first, second = await booked(house, events[:2])
        monkeypatch.setattr(limits, "INVOICE_QUIET_S", 3_600.0)
        new_registration = await rebooked(house, await split_off(house, second), events[2])
        assert (
            await documents(house, first) == await documents(house, new_registration) == to_company(2, -2, 2)
        )
        assert await invoices(house, await link_of(house, new_registration)) == []


async def test_a_receipt_that_was_asked_for_is_issued_after_a_rebooking():
    async with occurrences(SELLER | {"receipts": True}) as (house, events):
        new_registration = await rebooked(house, await ordered(house, events[0], pays=False), events[1])
        link = await link_of(house, new_registration)
        assert await invoices(house, link) == []
        await paid(house, new_registration, PRICE)
        assert await eventually(lambda: invoices(house, link)) == [(False, PRICE)]


async def test_stale_read_from_a_former_primary_does_not_suppress_a_credit_note():
    """The fake ledger returns the ticket's state from before its cancellation until a read barrier runs."""
    async with occurrences() as (house, events):
        order = await ordered(house, events[0], pays=False)
        ticket = await split_off(house, order)
        assert await documents(house, order) == to_company(1)
        read = house.ledger.registration
        before = await read(ticket)

        async def stale_read(identity, **options):
            return before if identity == ticket else await read(identity, **options)

        async def barrier():
            if (await read(ticket)).version > before.version:
                house.ledger.registration = read

        house.ledger.registration, house.ledger.barrier = stale_read, barrier
        (await house.organizer.post(f"/v1/registrations/{ticket}/cancel")).raise_for_status()

        async def is_credited():
            return (await read(order)).invoices[-1].cancels

        await eventually(is_credited)


async def test_each_credit_note_names_the_invoice_that_was_open():
    async with occurrences() as (house, events):
        registration = await ordered(house, events[0], 2)
        transferred = await split_off(house, registration)
        await invoiced(house, await link_of(house, registration), OTHER)
        await refunded(house, transferred)
        renamed = [(OTHER["name"], count * PRICE) for count in (2, -2, 1)]
        assert await documents(house, registration) == [*to_company(2, -2), *renamed]
        stored = (await house.ledger.registration(registration)).invoices
        assert [stored[1].about, stored[3].about] == [stored[0].name, stored[2].name]


async def test_the_invoice_of_a_booking_that_is_still_held_is_corrected():
    async with a_shop() as (house, _, _event):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        created = (await book(house, booking(await paid_dates(house, [3, 3, 3])))).json()
        await invoiced(house, created["dates"][0]["link"], ADDRESS)
        last = (await house.public.get(f"/v1/registrations/{created['dates'][2]['link']}")).json()[
            "registration"
        ]
        assert last["status"] == "held"
        await post(house, last["id"], "cancel")
        assert await documents(house, last["id"]) == to_company(3, -3, 2)


async def test_invoice_is_corrected_even_if_the_published_fact_was_missed():
    """The journal also reports the changed charge."""
    async with occurrences() as (house, events):
        first, second = await booked(house, events[:2])

        async def drop_received_facts():
            house.service.base.billing.reconciler._heard.clear()

        house.service.base.billing.reconciler._review_heard = drop_received_facts
        await post(house, second, "cancel")
        assert await documents(house, first) == to_company(2, -2, 1)


async def test_rules_upgrade_issues_no_documents_and_old_invoices_stay_correctable():
    async with occurrences(rules_version=10) as (house, events):
        first, second, third = await booked(house, events[:3])
        await paid(house, third, PRICE)
        await post(house, third, "cancel")
        buyer = await ordered(house, events[3], 2)
        transferred = await split_off(house, buyer)
        await adopt_newest_rules(house)
        assert await documents(house, first) == to_company(3)
        assert await documents(house, buyer) == to_company(2)
        await post(house, second, "cancel")
        assert await documents(house, first) == to_company(3, -3, 2)
        await refunded(house, buyer)
        assert await documents(house, buyer) == to_company(2, -1)
        await rebooked(house, transferred, events[1])
        assert await documents(house, transferred) == to_company(1, -1, 1)
        assert await documents(house, buyer) == to_company(2, -1, -1, 1)


@pytest.mark.parametrize("rules_version", [10, NEWEST_RULES])
async def test_a_cancelled_event_charges_nothing_that_is_unpaid(rules_version):
    """Invoices are credited immediately. Under old rules, accounts are settled only after the upgrade."""
    async with occurrences(rules_version=rules_version) as (house, events):
        with_invoice = await ordered(house, events[0], pays=False)
        without_invoice = (await house.register(events[0], person("Bo", payment="at_door"))).json()[
            "registration"
        ]["id"]
        await house.organizer.post(f"/v1/events/{events[0]}/cancel")
        assert await documents(house, with_invoice) == to_company(1, -1)
        await adopt_newest_rules(house)

        async def is_settled():
            for record in await house.documents.due("event_settlement", 2**52, 1):
                if record.due_ms > house.clock.now_ms() + 60_000:
                    await house.documents.change(replace(record, due_ms=1))
                    house.service.base.billing.cancelled_events._work.wake()
            account = (await house.ledger.registration(without_invoice)).account
            return bool(account) and not account.charges

        await eventually(is_settled)


@pytest.mark.parametrize(("stage", "waits"), [(BookingStage.RELEASING, True), (BookingStage.RELEASED, False)])
async def test_a_released_booking_does_not_wait_for_a_hold_that_was_never_decided(stage, waits):
    """Otherwise the booking's invoice would be rechecked for months."""
    async with occurrences() as (house, events):
        booked = (await book(house, booking(events[:2], payment="at_door"))).json()
        base, link = house.service.base, booked["dates"][0]["link"]
        first = (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]["id"]
        registration = await base.ports.queries.registration(first)
        records = booking_records(base.ports.documents, base.signer, base.ports.entropy)
        record = await records.get("acme", registration.booking)
        record.value.dates.append(BookingEntry(events[2], "cmd_lost"))
        record.value.stage = stage
        assert await records.change(record, record.value, due_ms=0)
        bill = await base.billing.bills.load(registration, order_of(registration))
        assert bill.parts.is_incomplete is waits


async def test_a_requested_invoice_covers_a_ticket_that_is_transferred_before_it_is_issued():
    async with occurrences(SELLER | {"receipts": True}) as (house, events):
        registration = await ordered(house, events[0], 2, pays=False)
        await split_off(house, registration)
        assert await documents(house, registration) == []
        await paid(house, registration, 2 * PRICE)
        assert await eventually(lambda: documents(house, registration)) == to_company(2)


async def test_the_buyer_is_invoiced_for_a_transferred_ticket_that_replaces_a_cancelled_one():
    async with occurrences() as (house, events):
        registration = await ordered(house, events[0], pays=False)
        await paid(house, registration, 1000)
        await post(house, registration, "transfer", contact=BOB)
        await house.organizer.post(f"/v1/events/{events[0]}/cancel")
        await rebooked(house, registration, events[1])
        assert (await documents(house, registration))[-1:] == to_company(1)


@pytest.mark.parametrize("rules_version", [10, NEWEST_RULES])
@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_buyer_can_rebook_the_remaining_ticket_after_transferring_another(rules_version, is_cancelled):
    """Rules version 10 cannot rebook part of a registration, so that case upgrades first."""
    async with occurrences(rules_version=rules_version) as (house, events):
        registration = await ordered(house, events[0], 2)
        transferred = await split_off(house, registration, 0)
        if is_cancelled:
            await house.organizer.post(f"/v1/events/{events[0]}/cancel")
        if rules_version == 10:
            offers = await house.organizer.get(f"/v1/registrations/{registration}/other-dates")
            assert offers.json()["items"] == []
            await adopt_newest_rules(house)
        new_registration = await rebooked(house, registration, events[1])
        for ref, expected_minor in ((registration, 0), (transferred, PRICE), (new_registration, PRICE)):
            view = (await house.organizer.get(f"/v1/registrations/{ref}")).json()["registration"]
            assert view["payment"]["paid_minor"] == expected_minor
        if is_cancelled:
            await rebooked(house, transferred, events[2])
        assert sum(total for _, total in await documents(house, new_registration)) == 2 * PRICE
        *_, (invoice, _) = await house.service.features.invoices.read(
            await house.ledger.registration(registration)
        )
        invoiced_events = events[1:3] if is_cancelled else events[:2]
        if rules_version == 10:  # its transfer has given each ticket its own part of the invoice
            invoiced_events = events[1:2]
        days = [(await house.ledger.event(event)).event.spec.starts_local[:10] for event in invoiced_events]
        assert (sorted(line.day for line in invoice.lines), invoice.paid_minor) == (days, len(days) * PRICE)


@pytest.mark.parametrize("is_updated", [False, True])
async def test_a_new_address_reissues_an_old_invoice_with_its_transferred_tickets(is_updated):
    """Under rules version 10, a transferred ticket takes its invoice lines along.

    Each ticket must still be credited only once.
    """
    async with occurrences(rules_version=10) as (house, events):
        buyer = await ordered(house, events[0], 3)
        transferred = await split_off(house, buyer)
        await split_off(house, buyer, 1)
        if is_updated:
            await adopt_newest_rules(house)
        link = await link_of(house, buyer)
        for _ in range(2):
            assert (await invoiced(house, link, ADDRESS | {"street": "2 Road"}))["total_minor"] == 3 * PRICE
        assert await documents(house, buyer) == to_company(3, -3, 3)
        invoice = (await house.ledger.registration(buyer)).invoices[-1]
        assert invoice.paid_minor == 3 * PRICE and not invoice.partly
        await refunded(house, transferred)
        await invoiced(house, link, ADDRESS | {"street": "3 Road"})
        assert await documents(house, buyer) == to_company(3, -3, 3, -1, -2, 2)
        await refunded(house, buyer)
        assert await documents(house, buyer) == to_company(3, -3, 3, -1, -2, 2, -1)
