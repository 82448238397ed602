"""API and page tests for the mail suppression list: manual entries, unsubscribing, bounces and complaints.

An entry blocks one category of mail, or all mail ("*"), to a hashed address. `signer.choice()` creates the
token of an unsubscribe link. A notice is the record of an outgoing mail. `dsn()` builds a bounce report
(without the returned mail if `back=False`), and `arf()` a spam complaint.
"""

from __future__ import annotations

import re
from contextlib import asynccontextmanager

import pytest

from tests.support.messaging.bounces import arf, dsn, recipient_status
from tests.support.platform import Platform, order_body, running_platform
from veltrix.domain.identifiers import notice_id
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notices import Notice, NoticeFilter, NoticeStatus, PlannedNotices, Result
from veltrix.ports.notification.settings import Reason, Suppression

pytestmark = pytest.mark.extended

RFC822_HEADERS = {"content-type": "message/rfc822"}
ONE_CLICK = b"List-Unsubscribe=One-Click"
ONE_CLICK_MULTIPART = (
    b'--x\r\nContent-Disposition: form-data; name="List-Unsubscribe"\r\n\r\nOne-Click\r\n--x--\r\n'
)


def address_hash(platform: Platform, email: str = "ada@example.org", organizer: str = "acme") -> str:
    return AddressHashes.from_secret(platform.signer.secret).of(organizer, email)


@asynccontextmanager
async def platform_with_notice(name: str = "Ada"):
    """Yield a platform, the response body of a registration, and the id of its confirmation notice."""
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event, order_body(name))).json()
        registration = await platform.ledger.registration(created["registration"]["id"])
        confirmation_id = notice_id(partition=0, seq=1, recipient=registration.person, channel="email")
        notice = Notice(
            confirmation_id,
            "acme",
            event,
            partition=0,
            seq=1,
            kind="confirmed",
            registration=registration.id,
            recipient=registration.person,
            channel="email",
            key_id=registration.payload.key_id,
            created_ms=1,
        )
        await platform.notices.record(
            partition=0, after_seq=0, upto_seq=1, planned=PlannedNotices(notices=[notice])
        )
        yield platform, created, confirmation_id


def bounce_report(notice: str, status: str = "5.1.1", raw: bytes | None = None) -> bytes:
    """Return a bounce report in which the sample notice id is replaced with `notice`."""
    return (raw or dsn(recipient_status(status))).replace(b"ntc_" + b"cd" * 16, notice.encode())


async def test_organizer_adds_finds_and_removes_suppressions_stored_as_hashes():
    async with running_platform() as platform:
        client = platform.organizer
        added = await client.post(
            "/v1/suppressions", json={"email": " ADA@Example.org ", "detail": "asked me"}
        )
        assert added.status_code == 200
        body = added.json()
        assert (body["address"], body["category"], body["reason"]) == (address_hash(platform), "*", "manual")
        again = await client.post("/v1/suppressions", json={"email": "ada@example.org"})
        assert (again.status_code, again.json()) == (200, body)
        await client.post("/v1/suppressions", json={"email": "ada@example.org", "category": "reminder"})
        await client.post("/v1/suppressions", json={"email": "bob@example.org"})
        listed = (await client.get("/v1/suppressions")).json()["items"]
        assert len(listed) == 3
        assert "example.org" not in str(listed)
        matches = (await client.get("/v1/suppressions", params={"email": "ada@example.org"})).json()["items"]
        assert [(item["address"], item["category"]) for item in matches] == [
            (address_hash(platform), "*"),
            (address_hash(platform), "reminder"),
        ]
        assert (await client.delete("/v1/suppressions/ada@example.org")).status_code == 204
        assert (
            await client.delete(f"/v1/suppressions/{address_hash(platform)}?category=reminder")
        ).status_code == 204
        deletion = await client.delete("/v1/suppressions/ada@example.org")
        assert deletion.status_code == 404
        assert deletion.json()["type"] == "urn:veltrix:problem:unknown_suppression"
        assert len((await client.get("/v1/suppressions")).json()["items"]) == 1


async def test_paging_returns_each_suppression_once():
    async with running_platform() as platform:
        for number in range(5):
            for category in ("*", "reminder"):
                body = {"email": f"p{number}@example.org", "category": category}
                assert (await platform.organizer.post("/v1/suppressions", json=body)).status_code == 200
        seen = []
        cursor = None
        while True:
            query = {"limit": 3} | ({"cursor": cursor} if cursor else {})
            page = (await platform.organizer.get("/v1/suppressions", params=query)).json()
            seen += [(item["address"], item["category"]) for item in page["items"]]
            cursor = page["next_cursor"]
            if cursor is None:
                break
        assert len(seen) == len(set(seen)) == 10
        assert seen == sorted(seen)


async def test_suppressions_are_isolated_per_organizer_and_need_write_scope():
    async with running_platform() as platform:
        other = platform.client(await platform.new_key("read", "write", organizer="other"))
        await platform.organizer.post("/v1/suppressions", json={"email": "ada@example.org"})
        assert (await other.get("/v1/suppressions")).json()["items"] == []
        assert (await other.delete(f"/v1/suppressions/{address_hash(platform)}")).status_code == 404
        assert address_hash(platform) != address_hash(platform, organizer="other")
        reader = platform.client(await platform.new_key("read"))
        assert (await reader.post("/v1/suppressions", json={"email": "a@b.de"})).status_code == 403
        assert (await platform.public.get("/v1/suppressions")).status_code == 401


OLD_SPELLING, NEW_SPELLING = "ada@strasse.de", "ada@xn--strae-oqa.de"
"""`ada@straße.de` as release 0.1 stored it, and as it is stored now."""


async def test_unsubscribe_under_the_old_spelling_applies_but_a_bounce_does_not():
    """The bounce concerns a different mailbox, at strasse.de."""
    async with running_platform() as platform:
        old_hash = address_hash(platform, OLD_SPELLING)
        query = {"email": "ada@straße.de"}
        await platform.notification_settings.suppress(
            [
                Suppression("acme", old_hash, "reminder", Reason.UNSUBSCRIBE, created_ms=1),
                Suppression("acme", old_hash, "*", Reason.BOUNCE, created_ms=1),
            ]
        )
        listed = (await platform.organizer.get("/v1/suppressions", params=query)).json()["items"]
        assert [(item["address"], item["category"]) for item in listed] == [(old_hash, "reminder")]
        added = await platform.organizer.post("/v1/suppressions", json=query)
        assert added.json()["address"] == address_hash(platform, NEW_SPELLING)
        deletion = await platform.organizer.delete("/v1/suppressions/ada@straße.de?category=reminder")
        assert deletion.status_code == 204
        listed = (await platform.organizer.get("/v1/suppressions", params=query)).json()["items"]
        assert [item["address"] for item in listed] == [address_hash(platform, NEW_SPELLING)]


async def test_unsubscribe_under_the_old_spelling_is_shown_and_can_be_undone():
    async with running_platform() as platform:
        event = await platform.open_event()
        body = order_body() | {"contact": {"name": "Ada", "email": "ada@straße.de"}}
        created = (await platform.register(event, body)).json()
        old = Suppression(
            "acme", address_hash(platform, OLD_SPELLING), "reminder", Reason.UNSUBSCRIBE, created_ms=1
        )
        await platform.notification_settings.suppress([old])
        path = f"/v1/registrations/{created['link']}/preferences"
        assert (await platform.public.get(path)).json()["categories"]["reminder"] is False
        organizer_path = f"/v1/registrations/{created['registration']['id']}/preferences"
        again = await platform.organizer.patch(organizer_path, json={"categories": {"reminder": True}})
        assert again.json()["categories"]["reminder"] is True


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({"email": "nobody"}, "/email"),
        ({"email": "a" * 400 + "@example.org"}, "/email"),
        ({"email": "ada@example.org\r\nBcc: x@example.org"}, "/email"),
        ({"email": "ada@example.org", "category": "offers"}, "/category"),
        ({"email": "ada@example.org", "detail": "a\0b"}, "/detail"),
    ],
)
async def test_invalid_suppression_is_rejected_with_field_and_remedy(body, field):
    async with running_platform() as platform:
        response = await platform.organizer.post("/v1/suppressions", json=body)
        assert response.status_code == 422
        assert [error["field"] for error in response.json()["errors"]] == [field]
        assert response.json()["errors"][0]["remedy"]


@pytest.mark.parametrize("name", ["Ada\r\nBcc: victim@example.org", "Ada\nX: y", "Ada\u2028"])
async def test_line_breaks_in_a_name_are_removed_to_prevent_header_injection(name):
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.register(
            event, order_body() | {"contact": {"name": name, "email": "a@example.org"}}
        )
        assert response.status_code == 201
        stored = await platform.organizer.get(f"/v1/registrations/{response.json()['registration']['id']}")
        assert stored.json()["contact"]["name"] == " ".join(name.split())


async def test_overlong_address_is_rejected_at_registration():
    async with running_platform() as platform:
        event = await platform.open_event()
        contact = {"name": "Ada", "email": "a" * 388 + "@example.org"}
        response = await platform.register(event, order_body() | {"contact": contact})
        assert response.status_code == 422
        [error] = response.json()["errors"]
        assert error["field"] == "/contact/email"
        assert "254" in error["fault"] + error["remedy"]


@pytest.mark.parametrize(
    ("content", "content_type"),
    [
        (ONE_CLICK, "application/x-www-form-urlencoded"),
        (ONE_CLICK_MULTIPART, "multipart/form-data; boundary=x"),
        (ONE_CLICK, ""),
    ],
)
async def test_rfc_8058_one_click_post_unsubscribes_idempotently(content, content_type):
    async with running_platform() as platform:
        token = platform.signer.unsubscribe_token("acme", address_hash(platform), "reminder")
        path = f"/u/acme/reminder/{token}"
        headers = {"content-type": content_type} if content_type else {}
        for _ in range(2):
            response = await platform.public.post(path, content=content, headers=headers)
            assert response.status_code == 200
        [suppression] = await platform.notification_settings.suppressions("acme", after=None, limit=10)
        assert suppression.address == address_hash(platform)
        assert suppression.category == "reminder"
        assert suppression.reason == Reason.UNSUBSCRIBE


async def test_get_and_head_never_unsubscribe():
    async with running_platform() as platform:
        token = platform.signer.unsubscribe_token("acme", address_hash(platform), "reminder")
        path = f"/u/acme/reminder/{token}"
        for query in ("", "?lang=de", "?done=stop", "?List-Unsubscribe=One-Click"):
            for method in ("GET", "HEAD"):
                response = await platform.public.request(method, path + query)
                assert response.status_code == 200
        assert await platform.notification_settings.suppressions("acme", after=None, limit=10) == []


async def test_page_form_unsubscribes_and_resubscribes():
    async with running_platform() as platform:
        token = platform.signer.unsubscribe_token("acme", address_hash(platform), "reminder")
        path = f"/u/acme/reminder/{token}?lang=en"
        page = (await platform.public.get(path)).text
        assert "Stop reminders" in page
        assert 'method="post"' in page
        action = re.search(r'<form method="post" action="([^"]+)"', page)
        assert action is not None
        stop = {"category": "reminder", "choice": "stop"}
        redirect = await platform.public.post(action.group(1), data=stop)
        assert redirect.status_code == 303
        after = (await platform.public.get(redirect.headers["location"])).text
        assert "You won’t get these any more." in after
        assert "Send me reminders" in after
        assert len(await platform.notification_settings.suppressions("acme", after=None, limit=10)) == 1
        await platform.public.post(path, data=stop | {"choice": "receive"})
        assert await platform.notification_settings.suppressions("acme", after=None, limit=10) == []


@pytest.mark.parametrize("data", [{}, {"category": "reminder"}, {"category": "x", "choice": "stop"}])
async def test_invalid_unsubscribe_form_is_rejected_and_changes_nothing(data):
    async with running_platform() as platform:
        token = platform.signer.unsubscribe_token("acme", address_hash(platform), "reminder")
        path = f"/u/acme/reminder/{token}"
        assert (await platform.public.post(path, data=data)).status_code == 422
        assert await platform.notification_settings.suppressions("acme", after=None, limit=10) == []


async def test_token_is_valid_only_for_its_address_organizer_and_category():
    async with running_platform() as platform:
        token = platform.signer.unsubscribe_token("acme", address_hash(platform), "reminder")
        for path in (
            f"/u/other/reminder/{token}",
            f"/u/acme/*/{token}",
            f"/u/acme/reminder/{token[:-1]}{'a' if token[-1] != 'a' else 'b'}",
            "/u/acme/reminder/u1",
        ):
            for response in (
                await platform.public.get(path),
                await platform.public.post(path, content=ONE_CLICK),
            ):
                assert response.status_code == 404
                assert "text/html" in response.headers["content-type"]
        assert await platform.notification_settings.suppressions("acme", after=None, limit=10) == []


async def test_order_page_shows_mail_preferences_and_mails_a_link_to_change_them():
    async with platform_with_notice() as (platform, created, _):
        page = (await platform.public.get(f"/r/{created['link']}/details?lang=en")).text
        assert f"/r/{created['link']}/mail?lang=en" in page
        choices = (await platform.public.get(f"/r/{created['link']}/mail?lang=en")).text
        assert ">On<" in choices
        redirect = await platform.public.post(
            f"/r/{created['link']}/mail", data={"category": "reminder", "choice": "stop"}
        )
        assert "The e-mail is on its way." in (await platform.public.get(redirect.headers["location"])).text
        assert await platform.notification_settings.suppressions("acme", after=None, limit=10) == []
        [action] = await platform.notification_settings.actions(after_seq=0, limit=10)
        assert action.kind is AdminActionKind.TICKETS
        assert action.wanted == NoticeFilter(event=created["registration"]["event"])


async def test_preferences_are_readable_by_link_and_writable_only_by_the_organizer():
    async with platform_with_notice() as (platform, created, _):
        path = f"/v1/registrations/{created['link']}/preferences"
        assert (await platform.public.get(path)).json() == {"categories": {"reminder": True, "message": True}}
        refused = await platform.public.patch(path, json={"categories": {"reminder": False}})
        assert (refused.status_code, refused.json()["type"]) == (403, "urn:veltrix:problem:organizers_only")
        organizer_path = f"/v1/registrations/{created['registration']['id']}/preferences"
        changed = await platform.organizer.patch(organizer_path, json={"categories": {"reminder": False}})
        assert changed.json() == {"categories": {"reminder": False, "message": True}}
        assert (
            await platform.organizer.patch(organizer_path, json={"categories": {}})
        ).json() == changed.json()
        assert (await platform.public.get(path)).json() == changed.json()
        assert (await platform.public.get(organizer_path)).status_code == 401
        invalid = await platform.public.patch(path, json={"categories": {"news": False}})
        assert (invalid.status_code, invalid.json()["errors"][0]["field"]) == (422, "/categories")


async def test_preferences_cannot_undo_a_manual_suppression():
    async with platform_with_notice() as (platform, created, _):
        for category in ("reminder", "message"):
            body = {"email": "ada@example.org", "category": category}
            await platform.organizer.post("/v1/suppressions", json=body)
        path = f"/v1/registrations/{created['registration']['id']}/preferences"
        assert (await platform.organizer.patch(path, json={"categories": {"reminder": True}})).json() == {
            "categories": {"reminder": False, "message": False}
        }
        page = (await platform.public.get(f"/r/{created['link']}/mail?lang=en")).text
        assert "Ask them to change it" in page
        assert "<form" not in page


async def test_hard_bounce_suppresses_the_address():
    async with platform_with_notice() as (platform, _, notice):
        response = await platform.organizer.post(
            "/v1/bounces", content=bounce_report(notice), headers=RFC822_HEADERS
        )
        assert response.json() == {"notice": notice, "said": "hard", "status": "5.1.1", "suppressed": True}
        [suppression] = await platform.notification_settings.suppressions("acme", after=None, limit=10)
        assert suppression.address == address_hash(platform)
        assert suppression.category == "*"
        assert suppression.reason == Reason.BOUNCE
        assert suppression.reported == ("5.1.1", notice)
        listed = (await platform.organizer.get("/v1/suppressions")).json()["items"]
        assert [item["detail"] for item in listed] == ["5.1.1"]


async def test_registration_filter_finds_people_whose_mail_bounced():
    async with platform_with_notice() as (platform, created, notice):
        path = f"/v1/events/{created['registration']['event']}/registrations?q=+&mail=returned"
        assert (await platform.organizer.get(path)).json()["items"] == []
        await platform.organizer.post("/v1/bounces", content=bounce_report(notice), headers=RFC822_HEADERS)
        (registration,) = (await platform.organizer.get(path)).json()["items"]
        assert registration["contact"]["name"] == "Ada"


async def test_bounce_is_matched_by_its_envelope_token_unless_forged():
    async with platform_with_notice() as (platform, _, notice):
        to = f"bounces+{platform.signer.bounce_token(notice)}@tickets.example"
        response = await platform.organizer.post(
            "/v1/bounces", content=dsn(recipient_status(), to=to, back=False)
        )
        assert response.json()["suppressed"] is True
        forged = to.replace("@", "x@")[:-1]
        response = await platform.organizer.post(
            "/v1/bounces", content=dsn(recipient_status(), to=forged, back=False)
        )
        assert response.status_code == 422


async def test_bounce_suppresses_the_real_recipient_not_the_reported_address():
    async with platform_with_notice() as (platform, _, notice):
        raw = bounce_report(notice).replace(b"ada@example.org", b"victim@example.org")
        assert (await platform.organizer.post("/v1/bounces", content=raw)).json()["suppressed"] is True
        [suppression] = await platform.notification_settings.suppressions("acme", after=None, limit=10)
        assert suppression.address == address_hash(platform)


@pytest.mark.parametrize(("status", "bounce_kind"), [("4.4.1", "soft"), ("5.2.2", "soft"), ("5.7.1", "soft")])
async def test_soft_bounce_does_not_suppress_the_address(status, bounce_kind):
    async with platform_with_notice() as (platform, _, notice):
        response = await platform.organizer.post("/v1/bounces", content=bounce_report(notice, status))
        assert response.json() == {
            "notice": notice,
            "said": bounce_kind,
            "status": status,
            "suppressed": False,
        }
        assert await platform.notification_settings.suppressions("acme", after=None, limit=10) == []


async def test_bounce_counts_once_per_attempt_even_if_an_outage_repeats_the_attempts_number():
    async with platform_with_notice() as (platform, _, notice):
        for now_ms in (1_000, 2_000):
            (claimed,) = await platform.notices.claim(now_ms, limit=1, lease_ms=500)
            for _ in range(2):
                await platform.organizer.post("/v1/bounces", content=bounce_report(notice, "5.2.2"))
            outage = Result(notice, claimed.fence, NoticeStatus.PENDING, "no server", now_ms, next_ms=now_ms)
            await platform.notices.finish([outage])
        actions = await platform.notification_settings.actions(after_seq=0, limit=10)
        assert [action.kind for action in actions] == [AdminActionKind.DROP] * 2


async def test_spam_complaint_suppresses_the_address():
    async with platform_with_notice() as (platform, _, notice):
        response = await platform.organizer.post("/v1/bounces", content=bounce_report(notice, raw=arf()))
        assert response.json()["said"] == "complaint"
        [suppression] = await platform.notification_settings.suppressions("acme", after=None, limit=10)
        assert suppression.address == address_hash(platform)
        assert suppression.category == "*"
        assert suppression.reason == Reason.COMPLAINT


async def test_bounce_for_another_organizers_notice_returns_404():
    async with platform_with_notice() as (platform, _, notice):
        other = platform.client(await platform.new_key("write", organizer="other"))
        response = await other.post("/v1/bounces", content=bounce_report(notice))
        assert (response.status_code, response.json()["type"]) == (404, "urn:veltrix:problem:unknown_notice")
        assert await platform.notification_settings.suppressions("acme", after=None, limit=10) == []


async def test_bounce_for_an_erased_person_is_accepted_without_suppression():
    """Erasing a person destroys the key that encrypts their address."""
    async with platform_with_notice() as (platform, created, notice):
        registration = await platform.ledger.registration(created["registration"]["id"])
        await platform.vault.destroy([registration.payload.key_id])
        response = await platform.organizer.post("/v1/bounces", content=bounce_report(notice))
        assert (response.json()["said"], response.json()["suppressed"]) == ("hard", False)


@pytest.mark.parametrize(
    ("raw", "status", "message"),
    [
        (b"", 422, "is empty"),
        (b"hello", 422, "is not a bounce report"),
        (b"x" * 2_000_000, 413, ""),
        (dsn(recipient_status(), back=False), 422, "does not match a message we sent"),
    ],
)
async def test_unusable_report_is_rejected_with_a_localized_error(raw, status, message):
    async with running_platform() as platform:
        response = await platform.organizer.post("/v1/bounces", content=raw)
        assert response.status_code == status
        if message:
            [error] = response.json()["errors"]
            assert error["fault"] == message
            assert bool(error["remedy"])
            german = await platform.organizer.post(
                "/v1/bounces", content=raw, headers={"accept-language": "de"}
            )
            assert german.json()["errors"][0]["fault"] != message


async def test_removing_a_suppression_queues_an_action_to_clear_smtp_bounces(monkeypatch):
    """The notification service keeps its own list of addresses that bounced during sending."""
    async with running_platform() as platform:

        async def bounced(addresses):
            return set(addresses)

        monkeypatch.setattr(platform.notices, "bounced", bounced)
        assert (await platform.organizer.get("/v1/bounces")).json() == {"items": [], "next_cursor": None}
        assert (await platform.organizer.delete("/v1/suppressions/ada@example.org")).status_code == 204
        [action] = await platform.notification_settings.actions(after_seq=0, limit=10)
        assert action.kind == AdminActionKind.UNBOUNCE
        assert action.organizer == "acme"
        assert action.addresses == (address_hash(platform),)
