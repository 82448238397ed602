"""Visitors can trigger only a few mails a day to one mailbox, yet no important mail is lost.

Beyond the limit, one combined mail (of kind "letter") links to a page that lists the orders.
"""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import mails as direct_mails
from tests.support.draws import open_draw
from tests.support.house import a_house, person, quick, strong_key
from tests.support.invoices.business import ADDRESS, SELLER, TAXED
from tests.support.messaging.office import Office
from tests.support.payments.shop import eventually
from tests.support.series.bookings import book, booking, open_dates
from tests.support.series.passes import a_card, a_sale, act
from tests.support.series.passes import book as book_visit
from tests.support.series.series import dates
from tests.support.site.my_tickets import combined_proofs, tickets_mailed
from veltrix.commands.mail_limit import Allowance, MailLimit
from veltrix.domain import limits
from veltrix.formatting.email_addresses import mailbox_of
from veltrix.ports.notification.notices import OPEN, NoticeStatus, Wanted

FEW = limits.MAILS_PER_MAILBOX_MAX
ROOMY = {"pools": [{"key": "main", "capacity": 100}], "passing_on": True}
ADA = "ada@example.org"


@asynccontextmanager
async def a_limited_house(**event):
    async with a_house(quick(limit_per_recipient=True)) as house:
        await house.adopted()
        yield house, await house.open_event(**(ROOMY | event))


def refusals(responses):
    """Count the responses by problem code, with "ok" for successes."""
    return Counter(
        "ok" if response.is_success else response.json()["type"].rpartition(":")[2] for response in responses
    )


def advance(house, by_ms):
    now_ms = house.clock.now_ms() + by_ms
    wall_clock.freeze(now_ms)


async def delivered(house, event):
    """Run notification, and count the mails that it sends by kind."""
    notification = Office(house, event).notification

    async def is_done():
        planned = await house.notices.position(0) == (await house.ledger.head(0)).next_seq - 1
        actions = await house.notification_settings.actions((await house.notices.progress()).seq, 1)
        return planned and not actions and not await house.notices.search(Wanted(statuses=OPEN), None, 1)

    await notification.start()
    try:
        await eventually(is_done)
    finally:
        await notification.stop()
    sent = await house.notices.search(Wanted(statuses=frozenset({NoticeStatus.ACCEPTED})), None, 200)
    return Counter(delivery.notice.kind for delivery in sent)


async def listed(house):
    """Return the registrations listed behind the link of the only combined mail."""
    (proof,) = combined_proofs(house)
    return (await house.public.get(f"/v1/addresses/{proof}/tickets")).json()["registrations"]


async def link_of(house, event, name="Ada", **overrides):
    response = await house.register(event, person(name, **overrides))
    assert response.is_success, response.text
    return response.json()["link"]


@pytest.mark.parametrize(
    ("email", "mailbox"),
    [
        ("Ada+1@Example.org", ADA),
        ("a.da@example.org", "a.da@example.org"),
        ("A.da+x@googlemail.com", "ada@gmail.com"),
    ],
)
def test_variants_of_an_address_are_one_mailbox(email, mailbox):
    """Dots count, except at Gmail."""
    assert mailbox_of(email) == mailbox


async def test_changes_beyond_limit_succeed_without_mail():
    """Mails caused by the organizer, a payment or the waitlist are still sent."""
    async with a_limited_house(pools=[{"key": "main", "capacity": 1}], payment={"at_door": True}) as (
        house,
        event,
    ):
        first, link = await link_of(house, event, "Bob"), await link_of(house, event)
        path = f"/v1/registrations/{link}"
        changes = [await house.public.patch(path, json={"contact": {"name": f"Ada {n}"}}) for n in range(12)]
        assert refusals(changes) == {"ok": 12}
        registration = f"/v1/registrations/{changes[0].json()['registration']['id']}"
        await act(house, first, "cancel")
        await house.organizer.post(f"{registration}/payments", json={"amount_minor": 2500})
        await house.organizer.patch(registration, json={"contact": {"name": "Ada King"}})
        await house.organizer.post(f"{registration}/cancel")
        assert await delivered(house, event) == {
            "confirmed": 1, "waitlisted": 1, "changed": FEW + 1, "promoted": 1, "payment_recorded": 1,
            "cancelled": 2,
        }  # fmt: skip


async def test_recipient_of_combined_mail_sees_all_orders_and_can_lift_limit():
    """A teacher registers a class. Only a POST lifts the limit; opening the link does not."""
    async with a_limited_house() as (house, event):
        pupils = [f"Pupil {number}" for number in range(25)]
        for name in pupils:
            assert (
                await house.register(event, person() | {"contact": {"name": name, "email": ADA}})
            ).is_success
        await link_of(house, event, "Bob")
        assert [row["name"] for row in await listed(house)] == pupils
        path = f"/a/{combined_proofs(house)[0]}/tickets"
        assert "Pupil 24" in (await house.public.get(path)).text
        assert await delivered(house, event) == {"confirmed": FEW + 1, "letter": 1}
        page = await house.public.post(path, follow_redirects=True)
        assert "You now get an e-mail for each order" in page.text
        await link_of(house, event)
        assert await delivered(house, event) == {"confirmed": FEW + 2, "letter": 1}
        withheld = house.service.base.stores.withheld_mails
        assert not await withheld.is_lifted("another", ADA, house.clock.now_ms())
        assert (await house.public.get(path.replace("/a/", "/a/AAAA"))).status_code == 410
        advance(house, limits.COMBINED_MAIL_DAYS * limits.DAY_MS)
        assert (await house.public.post(path)).status_code == 410
        assert not await withheld.is_lifted("acme", ADA, house.clock.now_ms())


async def test_a_stranger_neither_floods_nor_locks_out():
    """Plus tags and cancellations do not evade the limit.

    The owner still finds her order, and the limit resets the next day.
    """
    async with a_limited_house(payment={"at_door": True}) as (house, event):
        for number in range(3 * FEW):
            assert (await act(house, await link_of(house, event, f"Ada+{number}"), "cancel")).is_success
        key = strong_key()
        own = [await house.register(event, person("Ada+own"), idempotency_key=key) for _ in range(2)]
        assert [row["url"] for row in await listed(house)] * 2 == [order.json()["url"] for order in own]
        assert [mail["To"] for _, mail in direct_mails(house)] == [ADA]
        assert await delivered(house, event) == {"confirmed": FEW, "cancelled": FEW, "letter": 1}
        advance(house, limits.MAIL_LIMIT_WINDOW_MS)
        for expected in [1] * FEW + [2, 2]:
            await link_of(house, event)
            assert len(combined_proofs(house)) == expected


async def test_a_changed_order_stays_combined():
    """Otherwise each renamed order could cause further mails."""
    async with a_limited_house() as (house, event):
        links = [await link_of(house, event) for _ in range(FEW + 1)]
        await house.public.patch(f"/v1/registrations/{links[-1]}", json={"contact": {"name": "Ada King"}})
        await act(house, links[-1], "transfer", contact=person("Bob")["contact"])
        assert await delivered(house, event) == {"confirmed": FEW, "letter": 1, "changed": 1, "received": 1}


async def test_offers_and_paid_tickets_are_always_mailed():
    transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "remind_days": 0}
    pools = [{"key": "main", "capacity": FEW}]
    async with a_limited_house(pools=pools, payment={"transfer": transfer}) as (house, event):
        first, *_, last = [(await house.register(event)).json() for _ in range(FEW + 1)]
        before = await delivered(house, event)
        assert before == {"held": FEW, "letter": 1}
        await act(house, first["link"], "cancel")
        assert (await delivered(house, event))["promoted_held"] == 1
        await house.organizer.post(
            f"/v1/registrations/{last['registration']['id']}/payments", json={"amount_minor": 2500}
        )
        assert (await delivered(house, event))["confirmed"] == 1


async def test_a_stranger_cannot_flood_an_address_with_offers(monkeypatch):
    """Each cancellation promotes the stranger's next order."""
    monkeypatch.setattr(limits, "OFFER_MAILS_PER_MAILBOX_MAX", 2)
    async with a_limited_house(pools=[{"key": "main", "capacity": FEW}]) as (house, event):
        for order in [(await house.register(event)).json() for _ in range(FEW)]:
            assert (await house.register(event)).json()["registration"]["status"] == "waitlisted"
            await act(house, order["link"], "cancel")
        assert (await delivered(house, event))["promoted"] == 2


async def test_a_draw_is_entered_through_the_combined_mail():
    """The linked page has the confirmation code of the withheld mail."""
    async with a_limited_house() as (house, _):
        draw = await open_draw(house)
        links = [await link_of(house, draw.event, f"Ada+{number}") for number in range(FEW + 1)]
        row = (await listed(house))[-1]
        assert row["needs_mail_code"]
        assert (
            await act(house, links[-1], "confirm", mail_code=row["url"].partition("?code=")[2])
        ).is_success


async def test_concurrent_orders_naming_same_guest_count_towards_limit():
    async with a_limited_house() as (house, event):
        guest = {"category": "std", "attendee": {"name": "Ada", "email": ADA}}
        bodies = [person(f"Host{number}") | {"seats": [guest]} for number in range(15)]
        responses = await asyncio.gather(*(house.register(event, body) for body in bodies))
        assert refusals(responses) == {"ok": 15}
        assert await delivered(house, event) == {"confirmed": 15, "ticket": FEW, "letter": 1}
        assert len(await listed(house)) == 15


async def test_ticket_mails_across_events_have_an_overall_limit():
    """A booking counts once, and the paid pass not at all. Transfers and visits count too."""
    async with a_limited_house() as (house, event):
        series, sale = await a_sale(house)
        visit_pass = await a_card(house, sale)
        events = await open_dates(house, [9] * 10)
        assert (await book(house, booking(events))).is_success
        remaining = limits.TICKET_MAILS_PER_MAILBOX_MAX - 1
        assert refusals([await house.register(other) for other in (events * 2)[:remaining]]) == {
            "ok": remaining
        }
        giver = await link_of(house, event, "Bob")
        offer = (await act(house, giver, "offers", seat=1)).json()["offer"]
        other_giver = await link_of(house, event, "Cy")
        before = await delivered(house, event)
        assert not combined_proofs(house)
        beyond = [
            await house.public.post(
                f"/v1/offers/{offer}/accept", json={"contact": {"name": "Ada", "email": ADA}}
            ),
            await house.register(event),
            await book(house, booking(events[1:])),
            await act(house, other_giver, "transfer", contact={"name": "Ada", "email": ADA}),
            await book_visit(house, visit_pass, (await dates(house, series))[1]["event"]),
        ]
        assert refusals(beyond) == {"ok": 5}
        assert await delivered(house, event) - before == {"handed_over": 2, "letter": 1}


async def test_refused_registrations_are_neither_stored_nor_counted():
    async with a_limited_house(pools=[{"key": "main", "capacity": 1}], waitlist=None) as (house, event):
        link = await link_of(house, event, "Bob")
        assert refusals([await house.register(event) for _ in range(3 * FEW)]) == {"full": 3 * FEW}
        assert not [key for key in house.documents._documents if "mail-count" in key]
        await link_of(house, await house.open_event())
        assert refusals([await house.register(event) for _ in range(3 * FEW)]) == {"full": 3 * FEW}
        await act(house, link, "cancel")
        assert (await house.register(event)).is_success
        assert not combined_proofs(house)


async def test_address_change_mails_are_limited_and_omit_submitted_name():
    """The limit holds across registrations and processes."""
    async with a_limited_house() as (house, event):
        links = [await link_of(house, event, f"Spam{number}") for number in range(3)]
        responses = [await act(house, link, "address", email=ADA) for link in links * 3]
        assert refusals(responses) == {"ok": FEW, "too_many_mails": 9 - FEW}
        texts = [mail.get_body(("plain",)).get_content() for _, mail in direct_mails(house)]
        assert [text.startswith("Is this your new address?") and "Spam" not in text for text in texts] == [
            True
        ] * FEW
        base = house.service.base
        other_process = MailLimit(base.ports, base.settings, base.signer, base.combined_mails)
        assert not await other_process.admit(Allowance.ADDRESSES, ADA, "another request")


async def test_resending_tickets_is_limited_without_changing_response():
    """Requests that find no ticket do not count."""
    async with a_limited_house() as (house, event):
        await link_of(house, event)
        other = await house.open_event()
        for _ in range(FEW):
            advance(house, limits.TICKETS_AGAIN_S * 1000)
            for path in (f"/v1/events/{other}/tickets", f"/v1/events/{event}/tickets", "/v1/tickets"):
                assert (await house.public.post(path, json={"email": ADA})).status_code == 204
            await tickets_mailed(house)
        actions = await house.notification_settings.actions(0, 100)
        assert sum(action.wanted is None or action.wanted.event != other for action in actions) == FEW


async def test_invoice_corrections_are_limited_but_first_invoice_is_not():
    async with a_limited_house(**TAXED) as (house, event):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        links = [await link_of(house, event) for _ in range(4)]
        buyers = [ADDRESS | {"name": f"Company {number}"} for number in range(3)]
        responses = [await act(house, link, "invoices", buyer=buyer) for link in links for buyer in buyers]
        assert refusals(responses) == {"ok": 4 + FEW, "too_many_mails": 8 - FEW}


async def test_ticket_mails_for_date_changes_are_limited():
    async with a_limited_house() as (house, _):
        series, _ = await a_sale(house)
        await house.organizer.patch(f"/v1/series/{series}", json={"changeable_until": 1})
        events = [date["event"] for date in (await dates(house, series))[:2]]
        link, responses = await link_of(house, events[0]), []
        for number in range(1, 2 * FEW + 3):
            responses.append(await act(house, link, "other-dates", event=events[number % 2]))
            link = responses[-1].json().get("link")
        assert refusals(responses) == {"ok": 2 * FEW + 2}
        assert await delivered(house, events[0]) == {"confirmed": 2 * FEW, "letter": 1}


async def test_paid_orders_do_not_count():
    """A buyer who pays can order again and again."""
    async with a_limited_house(payment={"at_door": True}) as (house, event):
        unpaid = [(await house.register(event)).json()["registration"]["id"] for _ in range(FEW)]
        for _ in range(limits.TICKET_MAILS_PER_MAILBOX_MAX):
            path = f"/v1/registrations/{unpaid.pop(0)}/payments"
            assert (await house.organizer.post(path, json={"amount_minor": 2500})).is_success
            unpaid.append((await house.register(event)).json()["registration"]["id"])
        assert not combined_proofs(house)


async def test_requests_with_an_api_key_are_exempt():
    """Registrations, bookings and new addresses neither count nor are refused."""
    async with a_limited_house() as (house, event):
        dates_booked = await open_dates(house, [9] * 2)
        requests = (
            (f"/v1/events/{event}/registrations", person()),
            ("/v1/bookings", booking(dates_booked)),
        )
        for path, body in requests:
            responses = [await house.organizer.post(path, json=body) for _ in range(FEW + 2)]
            assert refusals(responses) == {"ok": FEW + 2}, path
        for number in range(FEW + 1):
            other = (await house.register(event, person(f"Bob{number}"))).json()["registration"]["id"]
            response = await house.organizer.post(f"/v1/registrations/{other}/address", json={"email": ADA})
            assert response.is_success, response.text
        assert (await house.register(event)).is_success
        assert not combined_proofs(house)
