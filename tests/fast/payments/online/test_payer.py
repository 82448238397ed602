"""After a ticket transfer, refunds and their mails go to the person who paid, not to the current holder."""

import html
import re
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.house import a_house
from tests.support.notification.mails import mail_text
from tests.support.payments.refunds import BO, STEPS, failed, give_back, gone_back, paid, refund_recorded
from tests.support.payments.shop import (
    a_shop,
    begun,
    bought,
    eventually,
    noticed,
    practised,
    refund_is,
)
from tests.support.series.changes import letters
from tests.support.series.date_changes import a_course, take
from tests.support.site.order_page import read, sums
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.notification.mail.ticket_lines import balance_of
from veltrix.registrations.transfers import follow_transfers

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
TO_OTHER_PAYER = "What someone else paid is refunded to them."
WITH_DINNER = STEPS | {
    "categories": [
        {"key": "std", "price": {"amount_minor": 2500}},
        {"key": "dinner", "addon_to": [], "price": {"amount_minor": 1000}},
    ]
}


async def refunded(house, registration, payment, minor=1000):
    """Refund part of a payment as the organizer and return the refund id."""
    body = {"payment": payment, "amount_minor": minor}
    response = await house.organizer.post(f"/v1/registrations/{registration}/refunds", json=body)
    assert response.status_code == 200, response.text
    return response.json()["refunds"][-1]["id"]


@pytest.mark.parametrize("updates", [False, True])
@pytest.mark.parametrize("whole", [True, False])
async def test_payer_is_mailed_about_refunds_of_a_transferred_ticket(whole, updates):
    """Rules 10 did not record the payer. The mail must not name the new holder."""
    async with a_shop(rules_version=10) as (house, provider, event):
        registration, _, payment = await paid(house, provider, event)
        first_refund = await refunded(house, registration, payment, 100)
        await refund_is(house, event, first_refund, "on_its_way", "done")
        assert letters(house) == [], "the regular refund notice is enough"
        seats = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"][
            "seats"
        ]
        path, seat = f"/v1/registrations/{registration}/transfer", seats[0]["number"]
        response = await house.organizer.post(path, json=BO if whole else BO | {"seat": seat})
        assert response.status_code == 200, response.text
        listed = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        (holder,) = [row["id"] for row in listed if row["contact"]["name"] == "Bo"]
        if updates:
            await house.adopt_newest_rules()
        refund = await refunded(house, holder, payment)
        await eventually(lambda: told(house))
        ((to, subject, text),) = letters(house)
        assert (to, subject) == ("ada@example.org", "€10 refund: Party")
        assert "Your refund is on its way" in text
        assert "Bo" not in text
        await refund_is(house, event, refund, "on_its_way", "done")
        provider.fail_refund(refund)
        await noticed(house, payment)
        await eventually(lambda: told(house, 2))
        assert letters(house)[-1][1] == "Refund failed: Party"
        assert first_refund != refund


async def test_payer_recorded_in_the_ledger_gets_no_extra_mail():
    """The regular refund notice already reaches the payer."""
    async with a_shop() as (house, provider, event):
        registration, _, payment = await paid(house, provider, event)
        await house.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
        await refund_is(house, event, await refunded(house, registration, payment), "on_its_way", "done")
        await failed(house, provider, event, payment)
        assert letters(house) == []


async def test_payers_page_shows_the_refund_without_naming_the_holder():
    async with a_shop(**STEPS) as (house, provider, event):
        registration, link, payment = await paid(house, provider, event)
        page = f"/r/{link}?lang=en"
        (seat,) = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"][
            "seats"
        ]
        response = await house.organizer.post(
            f"/v1/registrations/{registration}/transfer", json=BO | {"seat": seat["number"]}
        )
        assert response.status_code == 200, response.text
        assert "You get back" not in (await house.public.get(page)).text
        listed = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        (holder,) = [row["id"] for row in listed if row["contact"]["name"] == "Bo"]
        await house.organizer.post(f"/v1/registrations/{holder}/cancel")
        await refund_recorded(house, provider, payment, 1250)  # 50% under the refund terms
        text = html.unescape((await house.public.get(page)).text)
        assert "What you passed on" in text
        assert sums(text)["Not decided yet"] == "€12.50"
        returned = await house.organizer.post(f"/v1/registrations/{holder}/money-returns", json={})
        assert returned.status_code == 200, returned.text
        await refund_recorded(house, provider, payment, 2500)
        text = html.unescape((await house.public.get(page)).text)
        assert sums(text)["Refunded"] == "€25.00"
        assert "Bo" not in re.sub(r"<[^>]*>", "", text)


async def with_own_dinner(house, provider, event):
    """Transfer Ada's paid ticket to Bo, who buys a dinner. Return Bo's link and both payment ids."""
    registration, _, ada_payment = await paid(house, provider, event)
    await house.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
    base = house.service.base
    stored = await base.ports.queries.registration(registration)
    link = base.signer.link(stored.id, stored.holder)
    body = {"seat": stored.seats[0].number, "category": "dinner"}
    chosen = await house.public.post(f"/v1/registrations/{link}/addons", json=body)
    assert chosen.is_success, chosen.text
    bo_payment = (await begun(house, link))["id"]
    provider.pay(bo_payment)
    await house.public.get(f"/r/{link}/paid")
    return link, ada_payment, bo_payment


async def test_addon_is_refunded_to_the_holder_who_paid_for_it():
    async with a_shop() as (house, provider, _):
        event = await house.open_event(payment={"online": {}}, **WITH_DINNER)
        link, ada_payment, bo_payment = await with_own_dinner(house, provider, event)
        page = (await house.public.get(f"/r/{link}?lang=en")).text
        assert "Someone else paid for this ticket" not in page
        dialog = await read(house, f"/r/{link}/cancel")
        assert "You get €5 back To your card" in dialog
        assert TO_OTHER_PAYER in dialog
        assert "€12.50" not in page + dialog
        view = (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]
        await give_back(house, link, view["seats"][1]["number"])
        await gone_back(provider, bo_payment, 500)
        assert (provider.page_of(ada_payment).refunded_minor, letters(house)) == (0, [])
        facts = [record.fact for record in await house.ledger.facts(0, -1, 1_000)]
        (after,) = [fact.registration for fact in facts if fact.kind == "registration.seat_cancelled"]
        event_state = (await house.service.base.event_cache.latest(event)).event
        balance = balance_of(after, event_state, house.clock.now_ms())
        assert balance.sums()["refund"] == 500


async def test_each_payer_is_refunded_after_a_rebooking():
    async with a_shop() as (house, provider, _):
        _, events = await a_course(house, payment={"online": {}}, **WITH_DINNER)
        link, ada_payment, bo_payment = await with_own_dinner(house, provider, events[0])
        moved = await take(house, link, events[1])
        (link,) = re.findall(r"/r/(\w+)", moved.headers["location"])
        assert TO_OTHER_PAYER in (await house.public.get(f"/r/{link}/cancel?lang=en")).text
        await give_back(house, link)
        await gone_back(provider, ada_payment, 1250)
        await gone_back(provider, bo_payment, 500)


async def test_payers_page_follows_the_ticket_through_a_rebooking():
    async with a_shop() as (house, provider, _):
        _, events = await a_course(house, payment={"online": {}}, **WITH_DINNER)
        registration, link, payment = await paid(house, provider, events[0])
        base = house.service.base
        await house.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO | {"seat": 1})
        (bo,) = await follow_transfers(
            base.ports.queries, await base.ports.queries.registration(registration)
        )
        moved = await take(house, base.signer.link(bo.id, bo.holder), events[1])
        assert "You get" not in await read(house, f"/r/{link}")
        await give_back(house, re.findall(r"/r/(\w+)", moved.headers["location"])[0])
        await refund_recorded(house, provider, payment, 1250)
        assert "€12.50 was refunded" in (await house.public.get(f"/r/{link}?lang=en")).text


@pytest.mark.parametrize("rules", [10, NEWEST_RULES])
async def test_refund_is_dropped_if_its_money_moves_concurrently(monkeypatch, rules):
    """The ticket is paid twice.

    Before the automatic refund is recorded, a ticket transfer (rules 10) or a manual refund takes the excess.
    """
    async with a_shop(rules_version=rules) as (house, provider, event):
        registration, link = await bought(house, event)
        payment, path = (await begun(house, link))["id"], f"/v1/registrations/{registration}"
        provider.pay(payment)
        await house.public.get(f"/r/{link}/paid")
        (seat,) = (await house.organizer.get(path)).json()["registration"]["seats"]
        refunds = house.service.features.online_payments.refunds
        submit = refunds._submit

        async def overtaken(*command):
            monkeypatch.setattr(refunds, "_submit", submit)
            if rules == 10:
                await house.organizer.post(f"{path}/transfer", json=BO | {"seat": seat["number"]})
            else:
                await house.organizer.post(f"{path}/payments", json={"amount_minor": -2500})
            return await submit(*command)

        monkeypatch.setattr(refunds, "_submit", overtaken)
        await house.organizer.post(f"{path}/payments", json={"amount_minor": 2500})
        await refund_is(house, event, f"{payment}-1", "failed")
        assert provider.page_of(payment).refunded_minor == 0
        assert (await house.organizer.get(f"/v1/events/{event}/online-payment-problems")).json()[
            "items"
        ] == []


async def told(house, count=1):
    """Return whether at least `count` direct mails were written."""
    return len(letters(house)) >= count


async def test_refund_deadline_moves_with_the_event():
    async with a_shop(**STEPS) as (house, provider, event):
        _, link, _ = await paid(house, provider, event)
        event_path, page = f"/v1/events/{event}", f"/r/{link}/cancel?lang=en"
        view = (await house.organizer.get(event_path)).json()
        before = until(await house.public.get(page))
        body = {"full_refund_until": None}
        for field in "starts_at", "ends_at":
            body[field] = (datetime.fromisoformat(view[field]) + timedelta(days=100)).isoformat()
        moved = await house.organizer.patch(event_path, json=body)
        assert moved.status_code == 200, moved.text
        after = until(await house.public.get(page))
        assert (after - before).days == 100


def until(page):
    """Return the deadline for a 50% refund shown on the page."""
    match = re.search(r"50% refund until (\d+ \w+ \d+)", " ".join(page.text.split()))
    assert match, page.text
    return datetime.strptime(match[1], "%d %B %Y").replace(tzinfo=UTC)


@pytest.mark.parametrize("whole", [True, False])
async def test_payers_refund_mail_in_test_mode_says_that_no_money_moved(whole):
    async with a_house(rules_version=10) as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await house.open_event(payment={"online": {}})
        registration, _, _ = await practised(house, event)
        view = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
        seat = {} if whole else {"seat": view["seats"][0]["number"]}
        path = f"/v1/registrations/{registration}/transfer"
        assert (await house.organizer.post(path, json=BO | seat)).is_success
        listed = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        (holder,) = [row["id"] for row in listed if row["contact"]["name"] == "Bo"]
        payment = view["payment"]["money"][0]["reference"]
        await refunded(house, holder, payment)
        await eventually(lambda: told(house))
        ((to, subject, text),) = letters(house)
        assert (to, subject) == ("ada@example.org", "€10 refund: Party")
        assert "This is a test order: no real money moved" in text


async def test_event_change_mail_promises_the_refund_to_the_payer():
    async with a_shop(returning=False) as (house, provider, event):
        registration, _, _ = await paid(house, provider, event)
        response = await house.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
        assert response.status_code == 200, response.text
        await house.organizer.patch(f"/v1/events/{event}", json={"venue": "New Barn"})
        stored = await house.service.base.ports.queries.registration(registration)
        moved = (await house.service.base.event_cache.latest(event)).event
        text = mail_text(NoticeKind.EVENT_CHANGED, stored, moved, house.clock.now_ms())
        assert re.search("a full refund until .* What someone else paid is refunded to them.", text)
        assert "you get" not in text


async def test_mails_after_the_event_omit_the_refund_terms():
    async with a_shop(**STEPS) as (house, provider, event):
        registration, _, _ = await paid(house, provider, event)
        stored = await house.service.base.ports.queries.registration(registration)
        event_state = (await house.service.base.event_cache.latest(event)).event
        before, after = (
            mail_text(NoticeKind.INVOICE, stored, event_state, at_ms, "{{ seats }}")
            for at_ms in (house.clock.now_ms(), event_state.spec.ends_ms())
        )
        assert before.startswith(after) and "until" in before.removeprefix(after)
