"""Tests how a member unlocks a ticket type in the checkout, without JavaScript."""

import re
from datetime import date

import pytest

from tests.support.clock import wall_clock
from tests.support.memberships.buying import (
    ADA,
    CLUB,
    club_event,
    code_in,
    create_club,
    end_memberships,
    link_in,
    member_mails,
    member_type,
    order_as_member,
    prove,
    store_of,
)
from tests.support.people import erase_everywhere
from tests.support.platform import running_platform
from tests.support.series.date_changes import create_rebookable_series
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import registrations, words
from veltrix.domain import limits


@pytest.fixture
async def platform():
    async with running_platform() as running:
        await create_club(running, ADA)
        yield running


async def submit(platform, page, **fields):
    """Post the page's form with these further fields."""
    return await platform.public.post(page.url.path, data=Outline(page.text).hidden | fields)


async def request_mail(platform, path, email=ADA, **fields):
    panel = await submit(platform, await platform.public.get(path), member_for="member")
    return await submit(platform, panel, member_email=email, member_step="send", **fields)


async def mailed_text(platform):
    return (await member_mails(platform))[-1][1]


def cookie_from(response):
    return {"cookie": response.headers["set-cookie"].partition(";")[0]}


async def test_the_link_returns_to_the_choice_and_the_order_has_the_proven_address(platform):
    event = await platform.open_event(**club_event())
    locked = await platform.public.get(f"/e/{event}")
    assert "public" in locked.headers["cache-control"]
    assert 'name="n.member"' not in locked.text
    await request_mail(platform, f"/e/{event}", **{"n.std": "2"})

    unlocked = await platform.public.get(link_in(await mailed_text(platform)))
    assert unlocked.headers["cache-control"] == "no-store"
    assert "set-cookie" not in unlocked.headers
    query = Outline(unlocked.text).hidden | {"step": "details", "js": "1", "n.std": "2", "n.member": "1"}
    assert {"n.std=2", "n.member=1"} <= set(unlocked.url.query.decode().split("&"))
    details = await platform.public.get(f"/e/{event}", params=query)
    assert details.headers["cache-control"] == "no-store"
    types = {"s0.category": "std", "s1.category": "std", "s2.category": "member"}
    refused = await submit(platform, details, name="Bo", email="bo@example.org", **types)
    assert "Member tickets go to the address of your membership" in words(refused.text)
    assert (await submit(platform, refused, name="Ada", email=ADA, **types)).status_code == 303
    (order,) = await registrations(platform, event)
    assert [ticket["category"] for ticket in order["seats"]] == ["std", "std", "member"]


async def test_the_page_is_the_same_for_a_stranger(platform):
    event = await platform.open_event(**club_event())
    for_member, for_stranger = [
        words((await request_mail(platform, f"/e/{event}", email)).text).replace(email, "")
        for email in (ADA, "bob@example.org")
    ]
    assert "Check your mail" in for_member
    assert "ask the organizer which address is on the list" in for_stranger
    assert for_member == for_stranger


async def test_an_embedded_form_takes_the_code_and_sets_no_cookie(platform):
    event = await platform.open_event(**club_event())
    sent = await request_mail(platform, f"/embed/{event}", member_remember="1")
    wrong = await submit(platform, sent, member_code="12345678", step="details")  # Enter presses Continue
    assert wrong.status_code == 422
    assert "Enter the eight digits" in wrong.text
    unlocked = await submit(platform, wrong, member_code=code_in(await mailed_text(platform)))
    assert 'name="n.member"' in unlocked.text
    assert "set-cookie" not in unlocked.headers


async def test_a_device_remembers_the_address_until_it_is_told_to_forget(platform):
    first, second = [await platform.open_event(**club_event()) for _ in range(2)]
    sent = await request_mail(platform, f"/e/{first}", "Ada@Example.org", member_remember="1")
    link = link_in(await mailed_text(platform))
    cookie = (await platform.public.get(link, headers=cookie_from(sent))).headers["set-cookie"]
    assert "HttpOnly" in cookie and f"Max-Age={180 * 86_400}" in cookie
    wall_clock.advance(7 * limits.DAY_MS)
    platform.public.cookies.clear()
    assert "has expired" in (await platform.public.get(link)).text
    from_proxy = await platform.public.get(f"/e/{second}")

    platform.public.headers["cookie"] = cookie.partition(";")[0]
    pages = [
        await platform.public.get(f"/e/{second}"),
        await submit(platform, from_proxy, member_for="member"),
    ]
    for page in pages:
        assert 'name="n.member"' in page.text
        assert page.headers["cache-control"] == "no-store"
    assert len(await member_mails(platform)) == 1
    forgotten = await submit(platform, pages[0], member_step="forget")
    assert "Max-Age=0" in forgotten.headers["set-cookie"]
    assert ADA not in forgotten.text


async def test_a_forwarded_link_is_not_remembered_and_asking_alone_unlocks_nothing(platform):
    path = f"/e/{await platform.open_event(**club_event())}"
    asked = await request_mail(platform, path, member_remember="1")
    link = link_in(await mailed_text(platform))
    platform.public.cookies.clear()
    asked_by_stranger = await request_mail(platform, path, "bo@example.org", member_remember="1")
    platform.public.cookies.clear()
    for headers in ({}, cookie_from(asked_by_stranger)):
        assert "set-cookie" not in (await platform.public.get(link, headers=headers)).headers
    assert 'name="n.member"' not in (await platform.public.get(path, headers=cookie_from(asked))).text


async def test_the_panel_names_the_list(platform):
    page = await platform.public.get(f"/e/{await platform.open_event(**club_event())}")
    assert "Club members" in (await submit(platform, page, member_for="member")).text


async def test_a_membership_that_ends_before_the_event_is_explained(platform):
    await create_club(platform, "bo@example.org", last_day=date(2027, 1, 31))
    event = await platform.open_event(**club_event())
    sent = await request_mail(platform, f"/e/{event}", "bo@example.org")
    assert "ends before" not in sent.text
    mail = await mailed_text(platform)
    for page in (
        await platform.public.get(link_in(mail)),
        await submit(platform, sent, member_code=code_in(mail)),
    ):
        assert "The membership of bo@example.org ends before this date" in words(page.text)
        assert 'name="n.member"' not in page.text
    await end_memberships(platform, "bo@example.org")
    page = await platform.public.get(link_in(mail))
    assert "Your address has no membership that is valid for this ticket" in words(page.text)


async def test_after_an_erasure_neither_the_link_nor_the_device_shows_the_address(platform):
    path = f"/e/{await platform.open_event(**club_event())}"
    sent = await request_mail(platform, path, member_remember="1")
    link = link_in(await mailed_text(platform))
    cookie = cookie_from(await platform.public.get(link, headers=cookie_from(sent)))
    platform.public.cookies.clear()
    await erase_everywhere(platform)

    by_link = await platform.public.get(link)
    assert "Your address has no membership" in words(by_link.text)
    assert "ada@" not in by_link.text + (await platform.public.get(path, headers=cookie)).text
    assert (await platform.organizer.get("/v1/people/export", params={"email": ADA})).json()["mails"] == []


async def test_a_member_is_offered_only_the_tickets_that_earlier_orders_leave(platform):
    event = await platform.open_event(**club_event(member_type(per_member=2)))
    proof = await prove(platform, event)
    query = {"member": proof, "n.member": "1"}
    assert (await order_as_member(platform, event, proof)).is_success
    page = await platform.public.get(f"/e/{event}", params=query)
    assert 'max="1"' in re.search(r'<input[^>]*name="n.member"[^>]*>', page.text)[0]

    details = await platform.public.get(f"/e/{event}", params=query | {"step": "details"})
    first, repeated = [await submit(platform, details, name="Ada", email=ADA, again="yes") for _ in range(2)]
    assert first.headers["location"] == repeated.headers["location"]
    for step in ("tickets", "details"):
        page = await platform.public.get(f"/e/{event}", params=query | {"step": step})
        assert "You already have all your member tickets" in words(page.text)
        assert 'name="n.std"' in page.text
        assert 'name="n.member"' not in page.text and "I am a member" not in page.text

    order = (await registrations(platform, event))[0]
    assert (await platform.organizer.post(f"/v1/registrations/{order['id']}/cancel")).is_success
    assert 'name="n.member"' in (await platform.public.get(f"/e/{event}", params=query)).text


async def test_a_closed_event_offers_only_the_proof_and_says_if_its_list_is_gone(platform):
    event = await platform.open_event(**club_event() | {"categories": [member_type()]})
    page = await platform.public.get(f"/e/{event}")
    assert "I am a member" in words(page.text)
    assert "Continue" not in words(page.text)
    await store_of(platform).delete("acme", CLUB)
    assert "not available at the moment" in (await submit(platform, page, member_for="member")).text


async def test_a_locked_ticket_in_a_link_is_not_replaced_with_a_regular_one(platform):
    event = await platform.open_event(**club_event())
    page = await platform.public.get(f"/e/{event}?step=details&n.member=1&js=1")
    assert "I am a member" in words(page.text)


async def test_a_member_who_comes_back_from_the_payment_can_replace_the_order(platform):
    await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
    event = await platform.open_event(**club_event(member_type(price_minor=1800)), payment={"online": {}})
    query = {"step": "details", "n.member": "1"}
    details = await platform.public.get(
        f"/e/{event}", params=query | {"member": await prove(platform, event)}
    )
    ada = {"name": "Ada", "email": ADA}
    checkout = (await submit(platform, details, **ada)).headers["location"]
    await platform.public.get(checkout.removesuffix("&form=1"))
    key = {"idempotency-key": Outline(details.text).hidden["key"]}
    notice = await platform.public.get(f"/reserved/{event}", headers=key)
    replaces = re.findall(r"replaces=([\w.-]+)", notice.text)[0]

    again = await platform.public.get(f"/e/{event}", params=query | {"replaces": replaces})
    assert (await submit(platform, again, **ada)).status_code == 303
    assert [order["status"] for order in await registrations(platform, event)] == ["cancelled", "held"]


async def test_a_member_books_several_dates(platform):
    series, events = await create_rebookable_series(platform, **club_event())
    dates = {f"d.{event}": "1" for event in events[:2]}
    await request_mail(platform, f"/e/acme/{series}/dates", **dates)
    unlocked = await platform.public.get(link_in(await mailed_text(platform)))
    assert unlocked.text.count(" checked") == 2
    details = await submit(platform, unlocked, step="details", **dates, **{"n.member": "1"})
    booked = await submit(platform, details, name="Ada", email=ADA, **{"s0.category": "member"})
    assert booked.status_code == 303, words(booked.text)
    assert [len(await registrations(platform, event)) for event in events[:3]] == [1, 1, 0]
