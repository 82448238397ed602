"""Tests that after a ticket transfer, refunds and the mails about them go to the person who paid.

Ada pays €25 through a simulated provider and transfers the ticket to Bo. Normally the regular refund notice
reaches her. Rules 10, which left the snapshots, did not record the payer, so she gets a separate, direct mail
instead. `series_mails` lists all direct mails as (recipient, subject, text), also outside a series.
"""

import html
import re
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.notification.mails import mail_text
from tests.support.payments.refunds import (
    BO,
    HALF_REFUND_TERMS,
    buy_online,
    cancel_as_attendee,
    fail_first_refund,
    wait_for_recorded_refund,
    wait_for_refund,
)
from tests.support.payments.shop import (
    create_held_order,
    eventually,
    online_shop,
    recorded_online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_refund_state,
)
from tests.support.platform import running_platform
from tests.support.series.changes import series_mails
from tests.support.series.date_changes import create_rebookable_series, submit_date_change
from tests.support.site.order_page import amounts_by_kind, fetch_page_text
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.registrations.transfers import follow_transfers
from veltrix.services.notification.mail.ticket_lines import balance_of

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
TO_OTHER_PAYER = "What someone else paid is refunded to them."
WITH_DINNER = HALF_REFUND_TERMS | {
    "categories": [
        {"key": "std", "price": {"amount_minor": 2500}},
        {"key": "dinner", "addon_to": [], "price": {"amount_minor": 1000}},
    ]
}


async def refund_part(platform, registration, payment, minor=1000):
    """Refund part of a payment as the organizer and return the refund id."""
    body = {"payment": payment, "amount_minor": minor}
    response = await platform.organizer.post(f"/v1/registrations/{registration}/refunds", json=body)
    assert response.status_code == 200, response.text
    return response.json()["refunds"][-1]["id"]


@pytest.mark.parametrize("transferred", ["order", "ticket"])
async def test_payer_is_mailed_about_refunds_of_a_transferred_ticket(transferred):
    """Ada had got €1 back before the transfer. The mail must not name the new holder."""
    async with recorded_online_shop(f"online/refunded-and-transferred-{transferred}") as (platform, provider):
        event, holder, payment = (platform.recorded[name] for name in ("event", "holder", "payment"))
        refund = await refund_part(platform, holder, payment)
        await eventually(lambda: has_direct_mails(platform))
        ((to, subject, text),) = series_mails(platform)
        assert (to, subject) == ("ada@example.org", "€10 refund: Party")
        assert "Your refund is on its way" in text
        assert "Bo" not in text
        await wait_for_refund_state(platform, event, refund, "on_its_way", "done")
        provider.fail_refund(refund)
        await send_payment_webhook(platform, payment)
        await eventually(lambda: has_direct_mails(platform, 2))
        assert series_mails(platform)[-1][1] == "Refund failed: Party"
        assert platform.recorded["refund"] != refund


async def test_payer_recorded_in_the_ledger_gets_no_extra_mail():
    """The regular refund notice already reaches the payer."""
    async with online_shop() as (platform, provider, event):
        registration, _, payment = await buy_online(platform, provider, event)
        await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
        await wait_for_refund_state(
            platform, event, await refund_part(platform, registration, payment), "on_its_way", "done"
        )
        await fail_first_refund(platform, provider, event, payment)
        assert series_mails(platform) == []


async def test_payers_page_shows_the_refund_without_naming_the_holder():
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        registration, link, payment = await buy_online(platform, provider, event)
        page = f"/r/{link}?lang=en"
        (ticket,) = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()[
            "registration"
        ]["seats"]
        response = await platform.organizer.post(
            f"/v1/registrations/{registration}/transfer", json=BO | {"seat": ticket["number"]}
        )
        assert response.status_code == 200, response.text
        assert "You get back" not in (await platform.public.get(page)).text
        listed = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        (holder,) = [row["id"] for row in listed if row["contact"]["name"] == "Bo"]
        await platform.organizer.post(f"/v1/registrations/{holder}/cancel")
        await wait_for_recorded_refund(platform, provider, payment, 1250)  # 50% under the refund terms
        text = html.unescape((await platform.public.get(page)).text)
        assert "What you passed on" in text
        assert amounts_by_kind(text)["Not decided yet"] == "€12.50"
        returned = await platform.organizer.post(f"/v1/registrations/{holder}/money-returns", json={})
        assert returned.status_code == 200, returned.text
        await wait_for_recorded_refund(platform, provider, payment, 2500)
        text = html.unescape((await platform.public.get(page)).text)
        assert amounts_by_kind(text)["Refunded"] == "€25.00"
        assert "Bo" not in re.sub(r"<[^>]*>", "", text)


async def transfer_and_buy_dinner(platform, provider, event):
    """Transfer Ada's paid ticket to Bo, who buys a dinner. Return Bo's link and both payment ids."""
    registration, _, ada_payment = await buy_online(platform, provider, event)
    await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
    base = platform.service.foundation
    stored = await base.ports.queries.registration(registration)
    link = base.signer.link(stored.id, stored.holder)
    body = {"seat": stored.items[0].number, "category": "dinner"}
    chosen = await platform.public.post(f"/v1/registrations/{link}/addons", json=body)
    assert chosen.is_success, chosen.text
    bo_payment = (await start_online_payment(platform, link))["id"]
    provider.pay(bo_payment)
    await platform.public.get(f"/r/{link}/paid")
    return link, ada_payment, bo_payment


async def test_addon_is_refunded_to_the_holder_who_paid_for_it():
    async with online_shop() as (platform, provider, _):
        event = await platform.open_event(payment={"online": {}}, **WITH_DINNER)
        link, ada_payment, bo_payment = await transfer_and_buy_dinner(platform, provider, event)
        page = (await platform.public.get(f"/r/{link}?lang=en")).text
        assert "Someone else paid for this ticket" not in page
        dialog = await fetch_page_text(platform, f"/r/{link}/cancel")
        assert "You get €5 back To your card" in dialog
        assert TO_OTHER_PAYER in dialog
        assert "€12.50" not in page + dialog
        view = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
        await cancel_as_attendee(platform, link, view["seats"][1]["number"])
        await wait_for_refund(provider, bo_payment, 500)
        assert (provider.page_of(ada_payment).refunded_minor, series_mails(platform)) == (0, [])
        facts = [
            record.fact for record in await platform.ledger.facts(partition=0, after_seq=-1, limit=1_000)
        ]
        (after,) = [fact.registration for fact in facts if fact.kind == "registration.seat_cancelled"]
        event_state = (await platform.service.foundation.event_cache.latest(event)).event
        balance = balance_of(after, event_state, platform.clock.now_ms())
        assert balance.sums()["refund"] == 500


async def test_each_payer_is_refunded_after_a_rebooking():
    async with online_shop() as (platform, provider, _):
        _, events = await create_rebookable_series(platform, payment={"online": {}}, **WITH_DINNER)
        link, ada_payment, bo_payment = await transfer_and_buy_dinner(platform, provider, events[0])
        moved = await submit_date_change(platform, link, events[1])
        (link,) = re.findall(r"/r/(\w+)", moved.headers["location"])
        assert TO_OTHER_PAYER in (await platform.public.get(f"/r/{link}/cancel?lang=en")).text
        await cancel_as_attendee(platform, link)
        await wait_for_refund(provider, ada_payment, 1250)
        await wait_for_refund(provider, bo_payment, 500)


async def test_payers_page_follows_the_ticket_through_a_rebooking():
    async with online_shop() as (platform, provider, _):
        _, events = await create_rebookable_series(platform, payment={"online": {}}, **WITH_DINNER)
        registration, link, payment = await buy_online(platform, provider, events[0])
        base = platform.service.foundation
        await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO | {"seat": 1})
        (bo,) = await follow_transfers(
            base.ports.queries, await base.ports.queries.registration(registration)
        )
        moved = await submit_date_change(platform, base.signer.link(bo.id, bo.holder), events[1])
        assert "You get" not in await fetch_page_text(platform, f"/r/{link}")
        await cancel_as_attendee(platform, re.findall(r"/r/(\w+)", moved.headers["location"])[0])
        await wait_for_recorded_refund(platform, provider, payment, 1250)
        assert "€12.50 was refunded" in (await platform.public.get(f"/r/{link}?lang=en")).text


async def test_refund_is_dropped_if_its_money_moves_concurrently(monkeypatch):
    """The ticket is paid twice.

    Before the automatic refund is recorded, a manual refund takes the excess.
    """
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        path = f"/v1/registrations/{registration}"
        provider.pay(payment)
        await platform.public.get(f"/r/{link}/paid")
        refunds = platform.service.features.online_payments.refunds
        submit = refunds._submit

        async def submit_after_money_moved(*command):
            monkeypatch.setattr(refunds, "_submit", submit)
            await platform.organizer.post(f"{path}/payments", json={"amount_minor": -2500})
            return await submit(*command)

        monkeypatch.setattr(refunds, "_submit", submit_after_money_moved)
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 2500})
        await wait_for_refund_state(platform, event, f"{payment}-1", "failed")
        assert provider.page_of(payment).refunded_minor == 0
        assert (await platform.organizer.get(f"/v1/events/{event}/online-payment-problems")).json()[
            "items"
        ] == []


async def has_direct_mails(platform, count=1):
    """Return whether at least `count` direct mails were written."""
    return len(series_mails(platform)) >= count


async def test_refund_deadline_moves_with_the_event():
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        _, link, _ = await buy_online(platform, provider, event)
        event_path = f"/v1/events/{event}"
        page = f"/r/{link}/cancel?lang=en"
        view = (await platform.organizer.get(event_path)).json()
        before = refund_deadline(await platform.public.get(page))
        body = {"full_refund_until": None}
        for field in "starts_at", "ends_at":
            body[field] = (datetime.fromisoformat(view[field]) + timedelta(days=100)).isoformat()
        moved = await platform.organizer.patch(event_path, json=body)
        assert moved.status_code == 200, moved.text
        after = refund_deadline(await platform.public.get(page))
        assert (after - before).days == 100


async def test_refund_deadline_is_not_after_an_event_that_moved_earlier():
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        _, link, _ = await buy_online(platform, provider, event)
        body = {"starts_at": "2029-01-02T18:00", "ends_at": "2029-01-02T20:00", "full_refund_until": None}
        moved = await platform.organizer.patch(f"/v1/events/{event}", json=body)
        assert moved.status_code == 200, moved.text
        assert "50% refund until 2 January 2029, 20:00" in await fetch_page_text(
            platform, f"/r/{link}/cancel"
        )


async def test_mail_about_a_cancelled_date_does_not_suggest_asking_for_a_refund():
    """The organizer's refund of all orders can begin after the mail is written."""
    async with online_shop() as (platform, provider, _):
        _, events = await create_rebookable_series(platform, payment={"online": {}}, **WITH_DINNER)
        registration, _, _ = await buy_online(platform, provider, events[0])
        await platform.organizer.post(f"/v1/events/{events[0]}/cancel")
        stored = await platform.ledger.registration(registration)
        cancelled = (await platform.service.foundation.event_cache.latest(events[0])).event
        text = mail_text(NoticeKind.EVENT_CANCELLED, stored, cancelled, platform.clock.now_ms())
        assert "ask for a refund" not in text
        assert "you can also see there how you get your refund" in text


def refund_deadline(page):
    """Return the deadline for a 50% refund shown on the page."""
    match = re.search(r"50% refund until (\d+ \w+ \d+)", " ".join(page.text.split()))
    assert match, page.text
    return datetime.strptime(match[1], "%d %B %Y").replace(tzinfo=UTC)


@pytest.mark.parametrize("transferred", ["order", "ticket"])
async def test_payers_refund_mail_in_test_mode_says_that_no_money_moved(transferred):
    """Ada paid in test mode before the transfer."""
    async with running_platform(snapshot=f"online/transferred-test-{transferred}") as platform:
        await platform.wait_for_rules_adoption()
        holder, payment = platform.recorded["holder"], platform.recorded["payment"]
        await refund_part(platform, holder, payment)
        await eventually(lambda: has_direct_mails(platform))
        ((to, subject, text),) = series_mails(platform)
        assert (to, subject) == ("ada@example.org", "€10 refund: Party")
        assert "This is a test order: no real money moved" in text


async def test_event_change_mail_promises_the_refund_to_the_payer():
    async with online_shop(returning=False) as (platform, provider, event):
        registration, _, _ = await buy_online(platform, provider, event)
        response = await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
        assert response.status_code == 200, response.text
        await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "New Barn"})
        stored = await platform.service.foundation.ports.queries.registration(registration)
        moved = (await platform.service.foundation.event_cache.latest(event)).event
        text = mail_text(NoticeKind.EVENT_CHANGED, stored, moved, platform.clock.now_ms())
        assert re.search("a full refund until .* What someone else paid is refunded to them.", text)
        assert "you get" not in text


async def test_mails_after_the_event_omit_the_refund_terms():
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        registration, _, _ = await buy_online(platform, provider, event)
        stored = await platform.service.foundation.ports.queries.registration(registration)
        event_state = (await platform.service.foundation.event_cache.latest(event)).event
        before, after = (
            mail_text(NoticeKind.INVOICE, stored, event_state, at_ms, "{{ seats }}")
            for at_ms in (platform.clock.now_ms(), event_state.spec.ends_ms())
        )
        assert before.startswith(after) and "until" in before.removeprefix(after)
