"""API tests that ticket transfers and rebookings change neither an invoice's total nor its recipient.

An order can span several registrations: a booking has one for each date of a series, and transferring a
ticket or rebooking it to another date creates another. The invoice stays with the order's buyer, and is
corrected by a credit note and a new invoice. Rules 10, which left the snapshots, instead
moved invoice lines along with a transferred ticket.
"""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from tests.support.invoices.bookings import invoices
from tests.support.invoices.business import ADDRESS, SELLER, post_payment, request_invoice
from tests.support.payments.shop import eventually, online_shop
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.restarts import LOSS_NOTICED_S, disconnect_feed
from tests.support.series.bookings import book, booking_body, paid_dates
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series
from tests.support.series.series import fetch_dates as dates_of
from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.orders import order_of
from veltrix.features.invoices.bills import orders_of
from veltrix.foundation.records.bookings import BookingEntry, BookingStage, booking_records

PRICE_MINOR = 2500
FAR_FUTURE_MS = 2**52
BOB = {"name": "Bob", "email": "bob@example.org"}
OTHER_BUYER = {"name": "Other Ltd"}


@pytest.fixture(autouse=True)
def _correct_invoices_immediately(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 0.0)


@asynccontextmanager
async def platform_with_series(details=SELLER, **platform_options):
    """Yield a platform with invoicing set up, and the event ids of a series."""
    async with running_platform(**platform_options) as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/invoice-details", json=details)
        series = await create_weekly_series(
            platform, event=await platform.open_event(**TIMES, **PRICED), changeable_until=24
        )
        yield platform, [occurrence["event"] for occurrence in await dates_of(platform, series)]


async def post(platform, registration, action, **body):
    path = f"/v1/registrations/{registration}/{action}"
    headers = {"idempotency-key": new_idempotency_key()}
    response = await platform.organizer.post(path, json=body, headers=headers)
    assert response.is_success, response.text
    return response.json()


async def create_invoiced_order(platform, event, tickets=1, *, pays=True):
    """Create a registration that is invoiced to a company, and return its id."""
    body = order_body("Ada", tickets, payment="at_door", invoice=ADDRESS)
    registration = (await platform.register(event, body)).json()["registration"]["id"]
    if pays:
        await post_payment(platform, registration, tickets * PRICE_MINOR)
    return registration


async def create_invoiced_booking(platform, events):
    """Book the events, wait for the invoice, and return the registration ids."""
    links = [
        entry["link"]
        for entry in (await book(platform, booking_body(events, payment="at_door", invoice=ADDRESS))).json()[
            "dates"
        ]
    ]
    await eventually(lambda: invoices(platform, links[0]))
    return [
        (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]["id"]
        for link in links
    ]


async def transfer_ticket(platform, registration, index=-1):
    """Transfer one ticket to Bob, and return the id of his new registration."""
    ticket_number = (await platform.ledger.registration(registration)).items[index].number
    await post(platform, registration, "transfer", contact=BOB, seat=ticket_number)
    return received_id(registration, ticket_number)


async def rebook(platform, registration, event):
    """Move the registration to another date, and return the id of its replacement."""
    await post(platform, registration, "other-dates", event=event)
    return (await platform.ledger.registration(registration)).account.rebooked.to


async def cancel_and_refund(platform, registration):
    await post(platform, registration, "cancel")
    await post_payment(platform, registration, -PRICE_MINOR)


async def link_of(platform, registration):
    """Return the secret link with which the registration's current holder accesses it."""
    return platform.signer.link(registration, (await platform.ledger.registration(registration)).holder)


async def documents(platform, registration):
    """Wait for pending corrections, and return each document's recipient and signed total."""

    async def are_correct():
        stored = await platform.ledger.registration(registration)
        bills = platform.service.foundation.billing.bills
        return not any([(await bills.load(stored, order)).is_outdated() for order in orders_of(stored)])

    await eventually(are_correct)
    items = (await platform.organizer.get(f"/v1/registrations/{registration}/invoices")).json()["items"]
    return [
        (item["buyer"]["name"], -item["total_minor"] if item["cancels"] else item["total_minor"])
        for item in items
    ]


def company_documents(*ticket_counts):
    """Return the expected `documents()` for these ticket counts. A negative count is a credit note."""
    return [(ADDRESS["name"], count * PRICE_MINOR) for count in ticket_counts]


@asynccontextmanager
async def recorded_series(snapshot):
    """Yield a platform that has started on a snapshot of a series with invoices, and the recorded values."""
    async with running_platform(snapshot=f"invoices/{snapshot}") as platform:
        await platform.wait_for_rules_adoption()
        yield platform, platform.recorded


async def assert_holder_cannot_replace_invoice(platform, registration):
    link = await link_of(platform, registration)
    assert (await request_invoice(platform, link, OTHER_BUYER, status=403))["type"].endswith(
        "organizer_must_change"
    )
    assert await invoices(platform, link) == []
    assert await documents(platform, registration) == company_documents(1)


async def test_a_new_holder_cannot_replace_the_buyers_invoice():
    async with platform_with_series() as (platform, events):
        registration = await create_invoiced_order(platform, events[0])
        await post(platform, registration, "transfer", contact=BOB)
        await assert_holder_cannot_replace_invoice(platform, registration)


async def test_a_holder_since_rules_10_cannot_replace_the_buyers_invoice():
    """An invoiced order was transferred to Bob."""
    async with recorded_series("transferred-order") as (platform, recorded):
        await assert_holder_cannot_replace_invoice(platform, recorded["registration"])


async def test_buyer_and_new_holder_each_have_their_own_invoice():
    async with platform_with_series() as (platform, events):
        registration = await create_invoiced_order(platform, events[0])
        order = order_of(await platform.ledger.registration(registration))
        await post(platform, registration, "transfer", contact=BOB)
        await post(platform, registration, "seats", category="std")
        link = await link_of(platform, registration)
        order_link = platform.signer.order_link(registration, holder=1)
        [holder_invoice] = (await request_invoice(platform, link, {}))["items"]
        assert (holder_invoice["buyer"]["name"], holder_invoice["total_minor"]) == ("Bob", PRICE_MINOR)
        for reader, statuses in ((link, [404, 200]), (order_link, [200, 404])):
            path = f"/v1/registrations/{reader}/invoices"
            assert [
                (await platform.public.get(f"{path}/{number}/xml")).status_code for number in (1, 2)
            ] == statuses
        await request_invoice(platform, order_link, {})
        await post(platform, registration, "invoices", buyer=ADDRESS, order=order)
        assert await documents(platform, registration) == [
            *company_documents(1, -1),
            ("Ada", PRICE_MINOR),
            ("Ada", -PRICE_MINOR),
            *company_documents(1),
            ("Bob", PRICE_MINOR),
        ]


async def test_a_new_holder_who_rebooks_leaves_the_invoice_with_its_buyer(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 3_600.0)
    async with platform_with_series() as (platform, events):
        registration = await create_invoiced_order(platform, events[0])
        transferred = await transfer_ticket(platform, registration)
        assert await documents(platform, transferred) == company_documents(1)
        new_registration = await rebook(platform, transferred, events[1])
        assert await documents(platform, new_registration) == company_documents(1, -1, 1)
        assert await invoices(platform, await link_of(platform, new_registration)) == []
        assert len(await invoices(platform, await link_of(platform, registration))) == 3
        *_, (invoice, texts) = await platform.service.features.invoices.read(
            await platform.ledger.registration(registration)
        )
        [line], day = invoice.lines, (await platform.ledger.event(events[1])).event.spec.starts_local[:10]
        assert line.day == day
        assert invoice.starts == day
        assert invoice.paid_minor == PRICE_MINOR
        assert texts.names[line.ticket_numbers[0]] == "Ada"


async def test_a_corrected_address_reaches_the_registration_that_issues_the_invoices():
    """After a rebooking, corrections are still mailed to the contact of the original registration."""
    async with platform_with_series() as (platform, events):
        registration = await create_invoiced_order(platform, events[0])
        new_registration = await rebook(platform, registration, events[1])
        await platform.organizer.patch(
            f"/v1/registrations/{new_registration}", json={"contact": {"email": "a@example.com"}}
        )
        original = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()
        assert original["contact"]["email"] == "a@example.com"
        for registration_id in (registration, new_registration):
            assert await invoices(platform, await link_of(platform, registration_id))


async def test_a_date_of_a_booking_that_is_transferred_and_rebooked_stays_invoiced(monkeypatch):
    async with platform_with_series(partitions=3) as (platform, events):
        first, second = await create_invoiced_booking(platform, events[:2])
        monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 3_600.0)
        new_registration = await rebook(platform, await transfer_ticket(platform, second), events[2])
        assert (
            await documents(platform, first)
            == await documents(platform, new_registration)
            == company_documents(2, -2, 2)
        )
        assert await invoices(platform, await link_of(platform, new_registration)) == []


async def test_a_receipt_that_was_asked_for_is_issued_after_a_rebooking():
    async with platform_with_series(SELLER | {"receipts": True}) as (platform, events):
        new_registration = await rebook(
            platform, await create_invoiced_order(platform, events[0], pays=False), events[1]
        )
        link = await link_of(platform, new_registration)
        assert await invoices(platform, link) == []
        await post_payment(platform, new_registration, PRICE_MINOR)
        assert await eventually(lambda: invoices(platform, link)) == [(False, PRICE_MINOR)]


async def test_stale_read_from_a_former_primary_does_not_suppress_a_credit_note():
    """The fake ledger returns the ticket's state from before its cancellation until a read barrier runs."""
    async with platform_with_series() as (platform, events):
        order = await create_invoiced_order(platform, events[0], pays=False)
        ticket = await transfer_ticket(platform, order)
        assert await documents(platform, order) == company_documents(1)
        read_registration = platform.ledger.registration
        stale_ticket = await read_registration(ticket)

        async def stale_read(registration_id, **options):
            return (
                stale_ticket
                if registration_id == ticket
                else await read_registration(registration_id, **options)
            )

        async def barrier():
            if (await read_registration(ticket)).version > stale_ticket.version:
                platform.ledger.registration = read_registration

        platform.ledger.registration, platform.ledger.sync_reads = stale_read, barrier
        (await platform.organizer.post(f"/v1/registrations/{ticket}/cancel")).raise_for_status()

        async def is_credited():
            return (await read_registration(order)).invoices[-1].cancels

        await eventually(is_credited)


async def test_each_credit_note_names_the_invoice_that_was_open():
    async with platform_with_series() as (platform, events):
        registration = await create_invoiced_order(platform, events[0], tickets=2)
        transferred = await transfer_ticket(platform, registration)
        await request_invoice(platform, await link_of(platform, registration), OTHER_BUYER)
        await cancel_and_refund(platform, transferred)
        renamed = [(OTHER_BUYER["name"], count * PRICE_MINOR) for count in (2, -2, 1)]
        assert await documents(platform, registration) == [*company_documents(2, -2), *renamed]
        stored = (await platform.ledger.registration(registration)).invoices
        first_invoice, first_credit, second_invoice, second_credit, _ = stored
        assert [first_credit.about, second_credit.about] == [first_invoice.name, second_invoice.name]


async def test_the_invoice_of_a_booking_that_is_still_held_is_corrected():
    async with online_shop() as (platform, _, _event):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        created = (
            await book(platform, booking_body(await paid_dates(platform, capacities=[3, 3, 3])))
        ).json()
        await request_invoice(platform, created["dates"][0]["link"], ADDRESS)
        last = (await platform.public.get(f"/v1/registrations/{created['dates'][2]['link']}")).json()[
            "registration"
        ]
        assert last["status"] == "held"
        await post(platform, last["id"], "cancel")
        assert await documents(platform, last["id"]) == company_documents(3, -3, 2)


async def test_invoice_is_corrected_even_if_the_published_fact_was_missed():
    async with platform_with_series() as (platform, events):
        first, second = await create_invoiced_booking(platform, events[:2])
        disconnect_feed(platform)
        await post(platform, second, "cancel")
        await asyncio.sleep(LOSS_NOTICED_S)
        assert await documents(platform, first) == company_documents(2, -2, 1)


async def test_rules_upgrade_issues_no_documents_and_old_invoices_stay_correctable():
    """The third date of an invoiced booking was paid and cancelled.

    Another buyer's order of two tickets was invoiced and paid, and one ticket was transferred.
    """
    async with recorded_series("booking-and-transfer") as (platform, recorded):
        first, second, _ = recorded["booking"]
        events, buyer, transferred = recorded["events"], recorded["buyer"], recorded["transferred"]
        assert await documents(platform, first) == company_documents(3)
        assert await documents(platform, buyer) == company_documents(2)
        await post(platform, second, "cancel")
        assert await documents(platform, first) == company_documents(3, -3, 2)
        await cancel_and_refund(platform, buyer)
        assert await documents(platform, buyer) == company_documents(2, -1)
        await rebook(platform, transferred, events[1])
        assert await documents(platform, transferred) == company_documents(1, -1, 1)
        assert await documents(platform, buyer) == company_documents(2, -1, -1, 1)


async def assert_nothing_is_charged(platform, with_invoice, without_invoice):
    assert await documents(platform, with_invoice) == company_documents(1, -1)

    async def is_settled():
        for record in await platform.documents.due("event_settlement", FAR_FUTURE_MS, limit=1):
            if record.due_ms > platform.clock.now_ms() + 60_000:
                await platform.documents.change(replace(record, due_ms=1))
                platform.service.foundation.billing.cancelled_events.work.wake()
        account = (await platform.ledger.registration(without_invoice)).account
        return bool(account) and not account.charges

    await eventually(is_settled)


async def test_a_cancelled_event_charges_nothing_that_is_unpaid():
    async with platform_with_series() as (platform, events):
        with_invoice = await create_invoiced_order(platform, events[0], pays=False)
        created = await platform.register(events[0], order_body("Bo", payment="at_door"))
        await platform.organizer.post(f"/v1/events/{events[0]}/cancel")
        await assert_nothing_is_charged(platform, with_invoice, created.json()["registration"]["id"])


async def test_the_charges_of_an_event_that_was_cancelled_under_rules_10_end():
    """The event has two unpaid orders. Rules 10 credited the invoice of one, but kept the charges."""
    async with recorded_series("cancelled-event") as (platform, recorded):
        await assert_nothing_is_charged(platform, recorded["with_invoice"], recorded["without_invoice"])


@pytest.mark.parametrize(("stage", "waits"), [(BookingStage.RELEASING, True), (BookingStage.RELEASED, False)])
async def test_a_released_booking_does_not_wait_for_a_hold_that_was_never_decided(stage, waits):
    """A booking is abandoned while the command that reserves one of its dates is lost.

    Once the other dates are released, the bill must count as complete. Otherwise the booking's invoice would
    be rechecked for months.
    """
    async with platform_with_series() as (platform, events):
        booked = (await book(platform, booking_body(events[:2], payment="at_door"))).json()
        foundation = platform.service.foundation
        link = booked["dates"][0]["link"]
        first = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]["id"]
        registration = await foundation.ports.queries.registration(first)
        records = booking_records(foundation.ports.documents, foundation.signer, foundation.ports.entropy)
        record = await records.get("acme", registration.booking)
        record.value.dates.append(BookingEntry(events[2], "cmd_lost"))
        record.value.stage = stage
        assert await records.change(record, record.value, due_ms=0)
        bill = await foundation.billing.bills.load(registration, order_of(registration))
        assert bill.parts.is_incomplete is waits


async def test_a_requested_invoice_covers_a_ticket_that_is_transferred_before_it_is_issued():
    async with platform_with_series(SELLER | {"receipts": True}) as (platform, events):
        registration = await create_invoiced_order(platform, events[0], tickets=2, pays=False)
        await transfer_ticket(platform, registration)
        assert await documents(platform, registration) == []
        await post_payment(platform, registration, 2 * PRICE_MINOR)
        assert await eventually(lambda: documents(platform, registration)) == company_documents(2)


async def test_the_buyer_is_invoiced_for_a_transferred_ticket_that_replaces_a_cancelled_one():
    async with platform_with_series() as (platform, events):
        registration = await create_invoiced_order(platform, events[0], pays=False)
        await post_payment(platform, registration, 1000)
        await post(platform, registration, "transfer", contact=BOB)
        await platform.organizer.post(f"/v1/events/{events[0]}/cancel")
        await rebook(platform, registration, events[1])
        assert (await documents(platform, registration))[-1:] == company_documents(1)


async def rebook_after_transfer(platform, events, registration, transferred, is_cancelled):
    """Rebook the buyer's ticket, and the transferred one if its date is cancelled. Check the amounts."""
    new_registration = await rebook(platform, registration, events[1])
    for registration_id, expected_minor in (
        (registration, 0),
        (transferred, PRICE_MINOR),
        (new_registration, PRICE_MINOR),
    ):
        view = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()["registration"]
        assert view["payment"]["paid_minor"] == expected_minor
    if is_cancelled:
        await rebook(platform, transferred, events[2])
    assert sum(total for _, total in await documents(platform, new_registration)) == 2 * PRICE_MINOR


async def assert_last_invoice_is_paid_for(platform, registration, events):
    *_, (invoice, _) = await platform.service.features.invoices.read(
        await platform.ledger.registration(registration)
    )
    days = [(await platform.ledger.event(event)).event.spec.starts_local[:10] for event in events]
    assert sorted(line.day for line in invoice.lines) == days
    assert invoice.paid_minor == len(days) * PRICE_MINOR


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_buyer_can_rebook_the_remaining_ticket_after_transferring_another(is_cancelled):
    async with platform_with_series() as (platform, events):
        registration = await create_invoiced_order(platform, events[0], tickets=2)
        transferred = await transfer_ticket(platform, registration, index=0)
        if is_cancelled:
            await platform.organizer.post(f"/v1/events/{events[0]}/cancel")
        await rebook_after_transfer(platform, events, registration, transferred, is_cancelled)
        await assert_last_invoice_is_paid_for(
            platform, registration, events[1:3] if is_cancelled else events[:2]
        )


@pytest.mark.parametrize(
    ("snapshot", "is_cancelled"),
    [("one-of-two-transferred", False), ("one-of-two-transferred-cancelled", True)],
)
async def test_buyer_can_rebook_the_remaining_ticket_after_a_transfer_under_rules_10(snapshot, is_cancelled):
    """The transfer has given each of two paid tickets its own part of the invoice."""
    async with recorded_series(snapshot) as (platform, recorded):
        events, registration = recorded["events"], recorded["registration"]
        await rebook_after_transfer(platform, events, registration, recorded["transferred"], is_cancelled)
        await assert_last_invoice_is_paid_for(platform, registration, events[1:2])


async def test_a_new_address_reissues_an_old_invoice_with_its_transferred_tickets():
    """Two of three paid tickets were transferred, and took their invoice lines along.

    Each ticket must still be credited only once.
    """
    async with recorded_series("two-of-three-transferred") as (platform, recorded):
        buyer, transferred = recorded["buyer"], recorded["transferred"]
        link = await link_of(platform, buyer)
        for _ in range(2):
            assert (await request_invoice(platform, link, ADDRESS | {"street": "2 Road"}))[
                "total_minor"
            ] == 3 * PRICE_MINOR
        assert await documents(platform, buyer) == company_documents(3, -3, 3)
        invoice = (await platform.ledger.registration(buyer)).invoices[-1]
        assert invoice.paid_minor == 3 * PRICE_MINOR and not invoice.partly
        await cancel_and_refund(platform, transferred)
        await request_invoice(platform, link, ADDRESS | {"street": "3 Road"})
        assert await documents(platform, buyer) == company_documents(3, -3, 3, -1, -2, 2)
        await cancel_and_refund(platform, buyer)
        assert await documents(platform, buyer) == company_documents(3, -3, 3, -1, -2, 2, -1)
