"""Tests changing a registration's e-mail address, and requesting lost ticket links by address.

A change is requested at `/r/<link>/address` and confirmed through a link (`/a/…`) mailed to the new address.
It replaces the secret links and ticket codes; the last argument of `signer.ticket_link` is the link's
version. A claim link lets a guest fill in a ticket that was ordered with `answers_later`.
"""

from __future__ import annotations

import asyncio
import re

import pytest

from tests.support.console.browsing import mails
from tests.support.platform import Platform, fast_settings, new_idempotency_key, order_body, running_platform
from tests.support.site.links import link_in
from tests.support.site.my_tickets import wait_for_ticket_mails
from veltrix.domain import limits
from veltrix.domain.notices import addressees
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.formats.formatting.email_typos import suggest_email_correction
from veltrix.ports.notification.admin_actions import Progress
from veltrix.ports.notification.notices import EMAIL, FAILED, NoticeStatus, Result
from veltrix.ports.notification.settings import EVERY_CATEGORY, Reason, Suppression
from veltrix.services.notification.mail.direct_mails import notice_for_direct_mail


@pytest.mark.parametrize(
    ("form_data", "suggestion"),
    [
        ("ada@gmial.com", "ada@gmail.com"),
        ("Ada.L@GMAIL.CO", "Ada.L@gmail.com"),
        ("ada@hotmal.com", "ada@hotmail.com"),
        ("ada@wbe.de", "ada@web.de"),
        ("ada@t-onlin.de", "ada@t-online.de"),
        ("ada@web.de", None),
        ("ada@wob.de", None),
        ("ada@gmx.it", None),
        ("ada@lovelace.org", None),
        ("ada", None),
        ("", None),
    ],
)
def test_only_clear_typos_of_well_known_domains_get_a_suggestion(form_data, suggestion):
    assert suggest_email_correction(form_data) == suggestion


async def register_with_email(platform: Platform, event: str, email: str, name: str = "Ada") -> str:
    """Register with this address and return the link."""
    body = order_body(name)
    body["contact"]["email"] = email
    created = await platform.register(event, body, prefer="wait=10")
    assert created.status_code == 201, created.text
    return str(created.json()["link"])


async def admitted(platform: Platform, event: str, ticket_code: str) -> bool:
    """Return whether a scan of this code checks somebody in."""
    scan = {"ticket": ticket_code, "scan_id": new_idempotency_key()}
    response = await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)
    assert response.is_success or "ticket_replaced" in response.text, response.text
    return response.is_success


async def test_pages_say_when_the_server_cannot_send_mail():
    async with running_platform(fast_settings(mail_leaves=False)) as platform:
        event = await platform.open_event()
        link = await register_with_email(platform, event, "ada@example.org")
        for path in (f"/r/{link}/address", "/tickets", f"/tickets/{event}"):
            form_data = {"key": new_idempotency_key(), "email": "ada@example.com"}
            response = await platform.public.post(path, data=form_data)
            assert response.status_code == 303, response.text
            page = (await platform.public.get(response.headers["location"])).text
            assert "We can’t send e-mails at the moment." in page, path
            assert "on its way" not in page, path
        page = (await platform.public.get(f"/e/{event}?step=details")).text
        assert "This server sends no e-mails" in page


async def test_email_change_takes_effect_after_confirmation():
    """The old address is notified without learning the new one."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event()
        link = await register_with_email(platform, event, "ada@gmial.com")
        page = (await platform.public.get(f"/r/{link}")).text
        assert "Did you mean ada@gmail.com?" in page
        form = (await platform.public.get(f"/r/{link}/address")).text
        assert 'value="ada@gmail.com"' in form
        form_data = {"key": new_idempotency_key(), "email": "ada@gmail.com"}
        assert (await platform.public.post(f"/r/{link}/address", data=form_data)).status_code == 303
        ((recipient, mail),) = mails(platform)
        assert recipient == "ada@gmail.com"
        confirm_link = link_in(mail)
        assert "ada@gmail.com" in (await platform.public.get(confirm_link)).text
        assert "ada@gmial.com" in (await platform.public.get(f"/r/{link}")).text
        confirmed = await platform.public.post(confirm_link, data={"key": new_idempotency_key()})
        assert confirmed.status_code == 303, confirmed.text
        new_page = (await platform.public.get(confirmed.headers["location"])).text
        assert "E-mail address changed." in new_page
        assert "gmial" not in new_page
        old_link_response = await platform.public.get(f"/r/{link}")
        assert old_link_response.status_code == 410
        assert "a new e-mail address" in old_link_response.text
        assert "Find my tickets" in old_link_response.text
        assert "copied" not in old_link_response.text
        _, (recipient, mail) = mails(platform)
        assert recipient == "ada@gmial.com"
        assert "ada@gmail.com" not in mail.as_string()
        assert (await platform.public.post(confirm_link, data={"key": "again"})).headers[
            "location"
        ].partition("?")[0] == confirmed.headers["location"].partition("?")[0]


@pytest.mark.parametrize(
    ("status", "message"),
    [
        (NoticeStatus.PENDING, "A link is on its way to"),
        (NoticeStatus.ACCEPTED, "We’ve sent a link to"),
        (NoticeStatus.REFUSED, "We couldn’t deliver our e-mail to"),
        (NoticeStatus.DEAD, "We couldn’t deliver our e-mail to"),
    ],
)
async def test_page_shows_the_delivery_status_of_the_confirmation_mail(status, message):
    """The test acts as the mail worker and stores a delivery result for the mail (a notice).

    The token in the page's URL works only for this registration and cannot confirm the change.
    """
    async with running_platform() as platform:
        event = await platform.open_event()
        link, other_link = [
            await register_with_email(platform, event, f"{name}@example.org") for name in ("ada", "eve")
        ]
        form_data = {"key": new_idempotency_key(), "email": "ada@example.com"}
        path = (await platform.public.post(f"/r/{link}/address", data=form_data)).headers["location"]
        assert "A link is on its way" in (await platform.public.get(path)).text
        (action,) = await platform.notification_settings.actions(after_seq=0, limit=9)
        now_ms = platform.clock.now_ms()
        await platform.notices.carry_out(action, Progress(), now_ms, [notice_for_direct_mail(action, EMAIL)])
        (claimed,) = await platform.notices.claim(now_ms, limit=1, lease_ms=60_000)
        retry_at_ms = now_ms + 5_000 if status is NoticeStatus.PENDING else None
        await platform.notices.finish(
            [Result(claimed.notice.id, claimed.fence, status, "", now_ms, retry_at_ms)]
        )
        page = (await platform.public.get(path)).text
        assert f"{message} ada@example.com." in page
        assert 'value="ada@example.com"' in page
        assert ("Open it to confirm" in page) is (status not in FAILED)
        assert ("data-under-way" in page) is (status is NoticeStatus.PENDING)
        for invalid_path in (path.replace(link, other_link), path[:-9], f"{path}é"):
            page = await platform.public.get(invalid_path)
            assert page.status_code == 200
            assert "ada@example.com" not in page.text
        assert (await platform.public.get(f"/a/{path.partition('sent=')[2]}")).status_code == 410


async def test_email_change_replaces_unclaimed_ticket_links():
    """The owner of the old address may have seen the links."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(attendee_names=True)
        tickets = [{"category": "std"}, {"category": "std", "answers_later": True}]
        created = (await platform.register(event, order_body() | {"seats": tickets})).json()
        old_link = created["link"]
        view = (await platform.public.get(f"/v1/registrations/{old_link}")).json()
        _, ticket = view["registration"]["seats"]
        old_claim_path = f"/r/{ticket['claim_link']}"
        form_data = {"key": new_idempotency_key(), "email": "ada@example.com"}
        assert (await platform.public.post(f"/r/{old_link}/address", data=form_data)).status_code == 303
        confirmed = await platform.public.post(
            link_in(mails(platform)[0][1]), data={"key": new_idempotency_key()}
        )
        assert confirmed.status_code == 303, confirmed.text
        page_path = confirmed.headers["location"].partition("?")[0]
        form_data = {"key": new_idempotency_key(), "name": "Bob", "email": "bob@example.org"}
        assert (await platform.public.post(f"{old_claim_path}/change", data=form_data)).status_code == 410
        path = f"/v1{page_path.replace('/r/', '/registrations/')}"
        _, ticket = (await platform.public.get(path)).json()["registration"]["seats"]
        claimed = await platform.public.post(f"/r/{ticket['claim_link']}/change", data=form_data)
        assert claimed.status_code == 303, claimed.text
        cancelled = await platform.public.post(
            f"{path}/cancel",
            json={"seat": ticket["number"]},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert cancelled.status_code == 200, cancelled.text


async def test_email_change_invalidates_all_ticket_codes_of_the_order():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(attendee_names=True, pools=[{"key": "main", "capacity": 9}])
        friends = [{"attendee": {"name": "Bob", "email": "bob@example.org"}}, {"answers_later": True}]
        tickets = [{"category": "std"} | item for item in ({}, *friends)]
        created = (await platform.register(event, order_body() | {"seats": tickets})).json()
        form_data = {"key": new_idempotency_key(), "email": "ada@example.com"}
        await platform.public.post(f"/r/{created['link']}/address", data=form_data)
        confirm_link = link_in(mails(platform)[0][1])
        assert "get a new ticket too" in (await platform.public.get(confirm_link)).text
        await platform.public.post(confirm_link, data={"key": new_idempotency_key()})
        original_tickets = created["registration"]["seats"]
        assert not any([await admitted(platform, event, ticket["ticket"]) for ticket in original_tickets])
        claimed, unclaimed = (
            f"/v1/registrations/"
            f"{platform.signer.ticket_link(created['registration']['id'], ticket['number'], holder=1)}"
            for ticket in original_tickets[1:]
        )
        (current_ticket,) = (await platform.public.get(claimed)).json()["registration"]["seats"]
        assert await admitted(platform, event, current_ticket["ticket"])
        assert (await platform.public.get(unclaimed)).status_code == 410


async def test_attendee_email_change_replaces_their_link_and_code():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event()
        friend = {"name": "Bob", "email": "bob@gmial.com"}
        tickets = [{"category": "std"}, {"category": "std", "attendee": friend}]
        created = (await platform.register(event, order_body("Ada") | {"seats": tickets})).json()[
            "registration"
        ]
        page_path = (
            f"/r/{platform.signer.ticket_link(created['id'], created['seats'][1]['number'], holder=1)}"
        )
        assert f"{page_path}/address" in (await platform.public.get(f"{page_path}?all=1")).text
        form_data = {"key": new_idempotency_key(), "email": "bob@gmail.com"}
        assert (await platform.public.post(f"{page_path}/address", data=form_data)).status_code == 303
        confirm_link = link_in(mails(platform)[0][1])
        assert "get a new ticket too" not in (await platform.public.get(confirm_link)).text
        new_page_path = (
            f"/r/{platform.signer.ticket_link(created['id'], created['seats'][1]['number'], holder=2)}"
        )
        for _ in range(2):
            confirmed = await platform.public.post(confirm_link, data={"key": new_idempotency_key()})
            assert confirmed.status_code == 303
            assert confirmed.headers["location"].partition("?")[0] == new_page_path
        assert "bob@gmail.com" in (await platform.public.get(f"{new_page_path}?all=1")).text
        assert (await platform.public.get(page_path)).status_code == 410
        assert not await admitted(platform, event, created["seats"][1]["ticket"])
        assert [recipient for recipient, _ in mails(platform)] == ["bob@gmail.com", "bob@gmial.com"]
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["contact"]["email"] == "ada@example.org"
        assert row["seats"][1]["attendee"]["email"] == "bob@gmail.com"
        await platform.public.post(
            f"{new_page_path}/address", data=form_data | {"key": new_idempotency_key()}
        )
        same_address_response = await platform.public.post(
            link_in(mails(platform)[-1][1]), data={"key": new_idempotency_key()}
        )
        assert (await platform.public.get(same_address_response.headers["location"])).status_code == 200


async def test_api_email_change_is_rate_limited_and_rejects_forged_tokens():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event()
        link = await register_with_email(platform, event, "ada@example.org")
        path = f"/v1/registrations/{link}/address"
        assert (await platform.public.post(path, json={"email": "ada"})).status_code == 422
        for _ in range(limits.ADDRESS_CHANGE_BURST):
            assert (await platform.public.post(path, json={"email": "eve@example.org"})).status_code == 204
        assert (await platform.public.post(path, json={"email": "eve@example.org"})).status_code == 429
        confirm_link = link_in(mails(platform)[0][1]).removeprefix("/a/")
        forged = await platform.public.post(f"/v1/addresses/{confirm_link[:-4]}AAAA/confirm")
        assert (forged.status_code, forged.json()["type"].rpartition(":")[2]) == (410, "address_link_over")
        confirmed = await platform.public.post(f"/v1/addresses/{confirm_link}/confirm")
        assert confirmed.status_code == 200, confirmed.text
        view = (await platform.public.get(f"/v1/registrations/{confirmed.json()['link']}")).json()
        assert view["contact"]["email"] == "eve@example.org"


@pytest.mark.parametrize(
    ("reason", "message"), [(Reason.BOUNCE, "couldn’t deliver"), (Reason.MANUAL, "are turned off")]
)
async def test_page_warns_when_mail_to_the_address_is_suppressed(reason, message):
    async with running_platform() as platform:
        event = await platform.open_event()
        link = await register_with_email(platform, event, "ada@example.org")
        email_hash = email_hashes(platform.signer, "acme", "ada@example.org")[0]
        await platform.notification_settings.suppress(
            [Suppression("acme", email_hash, EVERY_CATEGORY, reason, created_ms=1)]
        )
        page = (await platform.public.get(f"/r/{link}")).text
        assert message in page
        assert ('id="mail-returned"' in page) is (reason is Reason.BOUNCE)
        assert not re.search('id="mail-returned"[^>]* hidden', page)


async def test_buyer_can_correct_an_attendee_address_only_after_a_bounce():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        friends = [{"name": name, "email": f"{name}@gmial.com"} for name in ("bob", "eve")]
        tickets = [{"category": "std"}, *({"category": "std", "attendee": item} for item in friends)]
        created = (await platform.register(event, order_body("Ada") | {"seats": tickets})).json()
        path = f"/r/{created['link']}"
        numbers = [item["number"] for item in created["registration"]["seats"]]
        assert "didn’t arrive" not in (await platform.public.get(path)).text
        email_hash = email_hashes(platform.signer, "acme", "bob@gmial.com")[0]
        bounce = Suppression("acme", email_hash, EVERY_CATEGORY, Reason.BOUNCE, created_ms=1)
        await platform.notification_settings.suppress([bounce])
        page = (await platform.public.get(path)).text
        assert "The ticket for bob didn’t arrive" in page
        dialog = (await platform.public.get(f"{path}/friend")).text
        assert re.findall(r'value="(\w+@[^"]+)', dialog) == ["bob@gmail.com"]
        for email in ("bob", "Bob@gmial.com"):
            form_data = {"key": new_idempotency_key(), "seat": str(numbers[1]), "email": email}
            wrong = await platform.public.post(f"{path}/friend", data=form_data)
            assert wrong.status_code == 422
            assert 'aria-invalid="true"' in wrong.text
        form_data |= {"key": new_idempotency_key(), "email": "bob@gmail.com"}
        for _ in range(2):
            confirmed = await platform.public.post(f"{path}/friend", data=form_data, follow_redirects=True)
            assert "Address saved." in confirmed.text and "didn’t arrive" not in confirmed.text
        other = {"key": new_idempotency_key(), "seat": str(numbers[2]), "email": "mallory@example.org"}
        assert (await platform.public.post(f"{path}/friend", data=other)).status_code != 303
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [ticket["attendee"]["email"] for ticket in row["seats"][1:]] == [
            "bob@gmail.com",
            "eve@gmial.com",
        ]
        facts = await platform.ledger.facts(partition=0, after_seq=0, limit=100)
        assert [str(item.kind) for item in addressees(facts[-1].fact)] == ["ticket"], "only bob gets a mail"
        codes = [item["ticket"] for item in created["registration"]["seats"]]
        assert [await admitted(platform, event, code) for code in codes] == [True, False, True]
        assert platform.signer.ticket_code(event, numbers[1], holder=2) in confirmed.text


async def test_one_mail_has_the_links_to_all_registrations():
    """The response does not reveal whether the address is known, and a repeated request sends no second
    mail.
    """
    async with running_platform() as platform:
        first, second = [await platform.open_event(title=title) for title in ("Gala", "Fair")]
        links = [await register_with_email(platform, event, "Ada@example.org") for event in (first, second)]
        await register_with_email(platform, second, "eve@example.org", "Eve")
        responses = []
        for email in ("ada@example.org", "ada@example.org", "nobody@example.org"):
            page = await platform.public.post("/tickets", data={"email": email})
            responses.append((page.status_code, page.headers["location"]))
            assert (await platform.public.post("/v1/tickets", json={"email": email})).status_code == 204
            await wait_for_ticket_mails(platform)
        assert len({*responses}) == 1
        ((recipient, mail),) = mails(platform)
        assert recipient == "ada@example.org"
        text = mail.get_body(("plain",)).get_content()
        assert re.findall(r"/r/(\w+)", text) == links
        assert "Gala" in text
        assert (await platform.public.post("/tickets", data={"email": "ada"})).status_code == 422


async def test_ticket_mail_distinguishes_registrations_in_the_page_language():
    async with running_platform() as platform:
        event = await platform.open_event()
        for ticket_count in (1, 2):
            assert (await platform.register(event, order_body("Ada", ticket_count))).status_code == 201
        response = await platform.public.post("/tickets?lang=fr", data={"email": "ada@example.org"})
        assert response.status_code == 303
        await wait_for_ticket_mails(platform)
        ((_, mail),) = mails(platform)
        text = mail.get_body(("plain",)).get_content()
        assert "1 × Standard" in text and "2 × Standard" in text and "commandé le" in text


async def test_ticket_mail_includes_a_cancelled_registration_only_if_a_refund_is_owed():
    async with running_platform() as platform:
        event = await platform.open_event(payment={"at_door": True})
        paid, unpaid = [
            await register_with_email(platform, event, f"{name}@example.org") for name in ("ada", "eve")
        ]
        view = (await platform.public.get(f"/v1/registrations/{paid}")).json()["registration"]
        path = f"/v1/registrations/{view['id']}"
        assert (
            await platform.organizer.post(f"{path}/payments", json={"amount_minor": 2500})
        ).status_code == 200
        for link in (paid, unpaid):
            assert (await platform.public.post(f"/v1/registrations/{link}/cancel")).status_code == 200
        for email in ("ada@example.org", "eve@example.org"):
            assert (await platform.public.post("/v1/tickets", json={"email": email})).status_code == 204
            await wait_for_ticket_mails(platform)
        ((recipient, mail),) = mails(platform)
        text = mail.get_body(("plain",)).get_content()
        assert (recipient, re.findall(r"/r/(\w+)", text)) == ("ada@example.org", [paid])
        assert "cancelled, refund pending" in text


async def test_ticket_search_over_many_events_yields_to_the_event_loop(monkeypatch):
    """Reads from an embedded database never yield by themselves.

    The test counts the reads per loop iteration.
    """
    async with running_platform() as platform:
        for _ in range(40):
            event = await platform.open_event()
        await register_with_email(platform, event, "ada@example.org")
        reads, max_reads, read = 0, 0, platform.ledger.registrations

        async def counting_read(*args):
            nonlocal reads, max_reads
            reads += 1
            max_reads = max(max_reads, reads)
            return await read(*args)

        monkeypatch.setattr(platform.ledger, "registrations", counting_read)
        assert (
            await platform.public.post("/v1/tickets", json={"email": "ada@example.org"})
        ).status_code == 204
        while not mails(platform):
            reads = 0
            await asyncio.sleep(0)
        assert 2 <= max_reads <= 32
