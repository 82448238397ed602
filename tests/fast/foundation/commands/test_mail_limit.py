"""Tests of the daily limit on mails that anonymous visitors can trigger to one mailbox.

Beyond the limit, one combined mail (of kind "letter") links to a page that lists the orders, so that nothing
important is lost. `ticket_link_tokens` returns one token for each combined mail. Orders are Ada's unless a
test names someone else, and `post_as_holder` acts through an order's secret link.
"""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import mails as direct_mails
from tests.support.draws import open_draw
from tests.support.invoices.business import ADDRESS, SELLER, TAXED_EVENT
from tests.support.messaging.harness import MessageHarness
from tests.support.payments.shop import eventually
from tests.support.platform import fast_settings, new_idempotency_key, order_body, running_platform
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.passes import book as book_visit
from tests.support.series.passes import buy_pass, create_pass_sale, post_as_holder
from tests.support.series.series import fetch_dates
from tests.support.site.my_tickets import ticket_link_tokens, wait_for_ticket_mails
from veltrix.domain import limits
from veltrix.formats.formatting.email_addresses import mailbox_of
from veltrix.foundation.commands.mail_limit import Allowance, MailLimit
from veltrix.ports.notification.notices import OPEN, NoticeFilter, NoticeStatus

MAIL_LIMIT = limits.MAILS_PER_MAILBOX_MAX
LARGE_EVENT = {"pools": [{"key": "main", "capacity": 100}], "passing_on": True}  # allows ticket transfers
ADA = "ada@example.org"


@asynccontextmanager
async def platform_with_mail_limit(**event):
    async with running_platform(fast_settings(limit_per_recipient=True)) as platform:
        await platform.wait_for_rules_adoption()
        yield platform, await platform.open_event(**(LARGE_EVENT | event))


def count_outcomes(responses):
    """Count the responses by problem code, with "ok" for successes."""
    return Counter(
        "ok" if response.is_success else response.json()["type"].rpartition(":")[2] for response in responses
    )


def advance(platform, by_ms):
    now_ms = platform.clock.now_ms() + by_ms
    wall_clock.freeze(now_ms)


async def deliver_mails(platform, event):
    """Run the notification service until it is idle, and count all mails sent so far by kind."""
    notification = MessageHarness(platform, event).notification

    async def is_done():
        planned = await platform.notices.position(0) == (await platform.ledger.head(0)).next_seq - 1
        actions = await platform.notification_settings.actions(
            (await platform.notices.progress()).seq, limit=1
        )
        return (
            planned
            and not actions
            and not await platform.notices.search(NoticeFilter(statuses=OPEN), before=None, limit=1)
        )

    await notification.start()
    try:
        await eventually(is_done)
    finally:
        await notification.stop()
    sent = await platform.notices.search(
        NoticeFilter(statuses=frozenset({NoticeStatus.ACCEPTED})), before=None, limit=200
    )
    return Counter(delivery.notice.kind for delivery in sent)


async def combined_registrations(platform):
    """Return the registrations listed behind the link of the only combined mail."""
    (token,) = ticket_link_tokens(platform)
    return (await platform.public.get(f"/v1/addresses/{token}/tickets")).json()["registrations"]


async def register_for_link(platform, event, name="Ada", **overrides):
    response = await platform.register(event, order_body(name, **overrides))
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
    async with platform_with_mail_limit(
        pools=[{"key": "main", "capacity": 1}], payment={"at_door": True}
    ) as (
        platform,
        event,
    ):
        first = await register_for_link(platform, event, "Bob")
        link = await register_for_link(platform, event)
        path = f"/v1/registrations/{link}"
        changes = [
            await platform.public.patch(path, json={"contact": {"name": f"Ada {n}"}}) for n in range(12)
        ]
        assert count_outcomes(changes) == {"ok": 12}
        registration = f"/v1/registrations/{changes[0].json()['registration']['id']}"
        await post_as_holder(platform, first, "cancel")
        await platform.organizer.post(f"{registration}/payments", json={"amount_minor": 2500})
        await platform.organizer.patch(registration, json={"contact": {"name": "Ada King"}})
        await platform.organizer.post(f"{registration}/cancel")
        assert await deliver_mails(platform, event) == {
            "confirmed": 1, "waitlisted": 1, "changed": MAIL_LIMIT + 1, "promoted": 1, "payment_recorded": 1,
            "cancelled": 2,
        }  # fmt: skip


async def test_recipient_of_combined_mail_sees_all_orders_and_can_lift_limit():
    """A teacher registers a class. Only a POST lifts the limit; opening the link does not."""
    async with platform_with_mail_limit() as (platform, event):
        pupils = [f"Pupil {number}" for number in range(25)]
        for name in pupils:
            assert (
                await platform.register(event, order_body() | {"contact": {"name": name, "email": ADA}})
            ).is_success
        await register_for_link(platform, event, "Bob")
        assert [row["name"] for row in await combined_registrations(platform)] == pupils
        path = f"/a/{ticket_link_tokens(platform)[0]}/tickets"
        assert "Pupil 24" in (await platform.public.get(path)).text
        assert await deliver_mails(platform, event) == {"confirmed": MAIL_LIMIT + 1, "letter": 1}
        page = await platform.public.post(path, follow_redirects=True)
        assert "You now get an e-mail for each order" in page.text
        await register_for_link(platform, event)
        assert await deliver_mails(platform, event) == {"confirmed": MAIL_LIMIT + 2, "letter": 1}
        withheld = platform.service.foundation.stores.withheld_mails
        assert not await withheld.is_lifted("another", ADA, platform.clock.now_ms())
        assert (await platform.public.get(path.replace("/a/", "/a/AAAA"))).status_code == 410
        advance(platform, limits.COMBINED_MAIL_DAYS * limits.DAY_MS)
        assert (await platform.public.post(path)).status_code == 410
        assert not await withheld.is_lifted("acme", ADA, platform.clock.now_ms())


async def test_attacker_can_neither_flood_a_mailbox_nor_block_its_owner():
    """Plus tags and cancellations do not evade the limit.

    The owner still finds her order, and the limit resets the next day.
    """
    async with platform_with_mail_limit(payment={"at_door": True}) as (platform, event):
        for number in range(3 * MAIL_LIMIT):
            assert (
                await post_as_holder(
                    platform, await register_for_link(platform, event, f"Ada+{number}"), "cancel"
                )
            ).is_success
        key = new_idempotency_key()
        owner_responses = [
            await platform.register(event, order_body("Ada+own"), idempotency_key=key) for _ in range(2)
        ]
        assert [row["url"] for row in await combined_registrations(platform)] * 2 == [
            order.json()["url"] for order in owner_responses
        ]
        assert [mail["To"] for _, mail in direct_mails(platform)] == [ADA]
        assert await deliver_mails(platform, event) == {
            "confirmed": MAIL_LIMIT,
            "cancelled": MAIL_LIMIT,
            "letter": 1,
        }
        advance(platform, limits.MAIL_LIMIT_WINDOW_MS)
        for expected in [1] * MAIL_LIMIT + [2, 2]:
            await register_for_link(platform, event)
            assert len(ticket_link_tokens(platform)) == expected


async def test_changing_an_order_beyond_the_limit_sends_no_mail_to_its_buyer():
    """Otherwise each renamed order could cause further mails."""
    async with platform_with_mail_limit() as (platform, event):
        links = [await register_for_link(platform, event) for _ in range(MAIL_LIMIT + 1)]
        await platform.public.patch(f"/v1/registrations/{links[-1]}", json={"contact": {"name": "Ada King"}})
        await post_as_holder(platform, links[-1], "transfer", contact=order_body("Bob")["contact"])
        assert await deliver_mails(platform, event) == {
            "confirmed": MAIL_LIMIT,
            "letter": 1,
            "changed": 1,
            "received": 1,
        }


async def test_waitlist_offers_and_paid_tickets_are_mailed_beyond_the_limit():
    transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "remind_days": 0}
    pools = [{"key": "main", "capacity": MAIL_LIMIT}]
    async with platform_with_mail_limit(pools=pools, payment={"transfer": transfer}) as (platform, event):
        first, *_, last = [(await platform.register(event)).json() for _ in range(MAIL_LIMIT + 1)]
        before = await deliver_mails(platform, event)
        assert before == {"held": MAIL_LIMIT, "letter": 1}
        await post_as_holder(platform, first["link"], "cancel")
        assert (await deliver_mails(platform, event))["promoted_held"] == 1
        await platform.organizer.post(
            f"/v1/registrations/{last['registration']['id']}/payments", json={"amount_minor": 2500}
        )
        assert (await deliver_mails(platform, event))["confirmed"] == 1


async def test_a_stranger_cannot_flood_an_address_with_offers(monkeypatch):
    """Each cancellation promotes the stranger's next order."""
    monkeypatch.setattr(limits, "OFFER_MAILS_PER_MAILBOX_MAX", 2)
    async with platform_with_mail_limit(pools=[{"key": "main", "capacity": MAIL_LIMIT}]) as (platform, event):
        for order in [(await platform.register(event)).json() for _ in range(MAIL_LIMIT)]:
            assert (await platform.register(event)).json()["registration"]["status"] == "waitlisted"
            await post_as_holder(platform, order["link"], "cancel")
        assert (await deliver_mails(platform, event))["promoted"] == 2


async def test_a_draw_is_entered_through_the_combined_mail():
    """The linked page has the confirmation code of the withheld mail."""
    async with platform_with_mail_limit() as (platform, _):
        draw = await open_draw(platform)
        links = [
            await register_for_link(platform, draw.event, f"Ada+{number}") for number in range(MAIL_LIMIT + 1)
        ]
        row = (await combined_registrations(platform))[-1]
        assert row["needs_mail_code"]
        assert (
            await post_as_holder(platform, links[-1], "confirm", mail_code=row["url"].partition("?code=")[2])
        ).is_success


async def test_concurrent_orders_naming_same_guest_count_towards_limit():
    async with platform_with_mail_limit() as (platform, event):
        guest = {"category": "std", "attendee": {"name": "Ada", "email": ADA}}
        bodies = [order_body(f"Host{number}") | {"seats": [guest]} for number in range(15)]
        responses = await asyncio.gather(*(platform.register(event, body) for body in bodies))
        assert count_outcomes(responses) == {"ok": 15}
        assert await deliver_mails(platform, event) == {"confirmed": 15, "ticket": MAIL_LIMIT, "letter": 1}
        assert len(await combined_registrations(platform)) == 15


async def test_ticket_mails_across_events_have_an_overall_limit():
    """A booking of ten dates counts as one mail, and a paid multi-visit pass is not counted.

    Ticket transfers to Ada and visits booked with the pass are subject to the limit.
    """
    async with platform_with_mail_limit() as (platform, event):
        series, sale = await create_pass_sale(platform)
        visit_pass = await buy_pass(platform, sale)
        events = await open_dates(platform, [9] * 10)
        assert (await book(platform, booking_body(events))).is_success
        remaining = limits.TICKET_MAILS_PER_MAILBOX_MAX - 1
        assert count_outcomes([await platform.register(other) for other in (events * 2)[:remaining]]) == {
            "ok": remaining
        }
        bob_link = await register_for_link(platform, event, "Bob")
        offer = (await post_as_holder(platform, bob_link, "offers", seat=1)).json()["offer"]
        cy_link = await register_for_link(platform, event, "Cy")
        before = await deliver_mails(platform, event)
        assert not ticket_link_tokens(platform)
        responses_over_limit = [
            await platform.public.post(
                f"/v1/offers/{offer}/accept", json={"contact": {"name": "Ada", "email": ADA}}
            ),
            await platform.register(event),
            await book(platform, booking_body(events[1:])),
            await post_as_holder(platform, cy_link, "transfer", contact={"name": "Ada", "email": ADA}),
            await book_visit(platform, visit_pass, (await fetch_dates(platform, series))[1]["event"]),
        ]
        assert count_outcomes(responses_over_limit) == {"ok": 5}
        assert await deliver_mails(platform, event) - before == {"handed_over": 2, "letter": 1}


async def test_refused_registrations_are_neither_stored_nor_counted():
    async with platform_with_mail_limit(pools=[{"key": "main", "capacity": 1}], waitlist=None) as (
        platform,
        event,
    ):
        link = await register_for_link(platform, event, "Bob")
        assert count_outcomes([await platform.register(event) for _ in range(3 * MAIL_LIMIT)]) == {
            "full": 3 * MAIL_LIMIT
        }
        assert not [key for key in platform.documents._documents if "mail-count" in key]
        await register_for_link(platform, await platform.open_event())
        assert count_outcomes([await platform.register(event) for _ in range(3 * MAIL_LIMIT)]) == {
            "full": 3 * MAIL_LIMIT
        }
        await post_as_holder(platform, link, "cancel")
        assert (await platform.register(event)).is_success
        assert not ticket_link_tokens(platform)


async def test_address_change_mails_are_limited_and_omit_submitted_name():
    """The limit holds across registrations and processes."""
    async with platform_with_mail_limit() as (platform, event):
        links = [await register_for_link(platform, event, f"Spam{number}") for number in range(3)]
        responses = [await post_as_holder(platform, link, "address", email=ADA) for link in links * 3]
        assert count_outcomes(responses) == {"ok": MAIL_LIMIT, "too_many_mails": 9 - MAIL_LIMIT}
        texts = [mail.get_body(("plain",)).get_content() for _, mail in direct_mails(platform)]
        assert [text.startswith("Is this your new address?") and "Spam" not in text for text in texts] == [
            True
        ] * MAIL_LIMIT
        base = platform.service.foundation
        other_process = MailLimit(base.ports, base.settings, base.signer, base.combined_mails)
        assert not await other_process.admit(Allowance.ADDRESSES, ADA, "another request")


async def test_resending_tickets_is_limited_without_changing_response():
    """Requests that find no ticket do not count."""
    async with platform_with_mail_limit() as (platform, event):
        await register_for_link(platform, event)
        other = await platform.open_event()
        for _ in range(MAIL_LIMIT):
            advance(platform, limits.TICKET_RESEND_INTERVAL_S * 1000)
            for path in (f"/v1/events/{other}/tickets", f"/v1/events/{event}/tickets", "/v1/tickets"):
                assert (await platform.public.post(path, json={"email": ADA})).status_code == 204
            await wait_for_ticket_mails(platform)
        actions = await platform.notification_settings.actions(after_seq=0, limit=100)
        assert sum(action.wanted is None or action.wanted.event != other for action in actions) == MAIL_LIMIT


async def test_invoice_corrections_are_limited_but_first_invoice_is_not():
    """Each of four orders requests one invoice and two corrections."""
    async with platform_with_mail_limit(**TAXED_EVENT) as (platform, event):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        links = [await register_for_link(platform, event) for _ in range(4)]
        buyers = [ADDRESS | {"name": f"Company {number}"} for number in range(3)]
        responses = [
            await post_as_holder(platform, link, "invoices", buyer=buyer)
            for link in links
            for buyer in buyers
        ]
        assert count_outcomes(responses) == {"ok": 4 + MAIL_LIMIT, "too_many_mails": 8 - MAIL_LIMIT}


async def test_ticket_mails_for_date_changes_are_limited():
    async with platform_with_mail_limit() as (platform, _):
        series, _ = await create_pass_sale(platform)
        await platform.organizer.patch(f"/v1/series/{series}", json={"changeable_until": 1})
        events = [date["event"] for date in (await fetch_dates(platform, series))[:2]]
        link = await register_for_link(platform, events[0])
        responses = []
        for number in range(1, 2 * MAIL_LIMIT + 3):
            responses.append(await post_as_holder(platform, link, "other-dates", event=events[number % 2]))
            link = responses[-1].json().get("link")
        assert count_outcomes(responses) == {"ok": 2 * MAIL_LIMIT + 2}
        assert await deliver_mails(platform, events[0]) == {"confirmed": 2 * MAIL_LIMIT, "letter": 1}


async def test_paid_orders_do_not_count():
    """A buyer who pays can order again and again."""
    async with platform_with_mail_limit(payment={"at_door": True}) as (platform, event):
        unpaid = [(await platform.register(event)).json()["registration"]["id"] for _ in range(MAIL_LIMIT)]
        for _ in range(limits.TICKET_MAILS_PER_MAILBOX_MAX):
            path = f"/v1/registrations/{unpaid.pop(0)}/payments"
            assert (await platform.organizer.post(path, json={"amount_minor": 2500})).is_success
            unpaid.append((await platform.register(event)).json()["registration"]["id"])
        assert not ticket_link_tokens(platform)


async def test_requests_with_an_api_key_are_exempt():
    """Registrations, bookings and new addresses neither count nor are refused."""
    async with platform_with_mail_limit() as (platform, event):
        dates_booked = await open_dates(platform, [9] * 2)
        requests = (
            (f"/v1/events/{event}/registrations", order_body()),
            ("/v1/bookings", booking_body(dates_booked)),
        )
        for path, body in requests:
            responses = [await platform.organizer.post(path, json=body) for _ in range(MAIL_LIMIT + 2)]
            assert count_outcomes(responses) == {"ok": MAIL_LIMIT + 2}, path
        for number in range(MAIL_LIMIT + 1):
            other = (await platform.register(event, order_body(f"Bob{number}"))).json()["registration"]["id"]
            response = await platform.organizer.post(
                f"/v1/registrations/{other}/address", json={"email": ADA}
            )
            assert response.is_success, response.text
        assert (await platform.register(event)).is_success
        assert not ticket_link_tokens(platform)
