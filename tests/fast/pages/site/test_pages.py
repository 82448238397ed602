"""Tests the public pages without JavaScript: security headers, languages, and the basic registration flows.

`/e/…` is an event's page, `/r/…` a registration's secret page, and `/d/…` the waiting page of a queued
request. `Outline` parses a page's fields and URLs. In forms, `key` is the idempotency key, `s0.` prefixes the
first ticket's fields, and `q.` an answer.
"""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import urlsplit

import pytest

from tests.support.platform import EVENT, Platform, new_idempotency_key, order_body, running_platform
from tests.support.site.outline import Outline
from veltrix.formats.formatting.qr_codes import qr_code
from veltrix.formats.texts import texts

pytestmark = pytest.mark.extended

FORM: dict[str, Any] = {
    "version": 1,
    "questions": [
        {"key": "diet", "label": "Diet?", "scope": "seat"},
        {"key": "how", "label": "How?", "kind": "choice", "required": True, "choices": {"a": "A"}},
        {"key": "news", "label": "News?", "kind": "boolean"},
    ],
}
ATTENDEE = {"name": "Byron", "email": "byron@example.org"}
FORM_DATA = {
    "name": "Ada", "email": "ada@example.org", "seats": "2", "form_version": "1",
    "s0.category": "std", "s0.attendee": "", "s0.q.diet": "nuts",
    "s1.category": "vip", "s1.attendee": "Byron", "s1.q.diet": "", "q.how": "a",
}  # fmt: skip


async def every_page(platform: Platform) -> dict[str, str]:
    """Return the HTML of each kind of page, by path."""
    event = await platform.open_event(form=FORM, pools=[{"key": "main", "capacity": 9}], holds={"ttl_s": 60})
    created = (await platform.register(event, order_body("Ada", 2, answers={"how": "a"}))).json()
    await platform.public.post(f"/v1/registrations/{created['link']}/confirm")
    await platform.stop_processing()
    waiting = await platform.register(event, order_body("Eve", answers={"how": "a"}), prefer="respond-async")
    token = waiting.headers["location"].rpartition("/")[2]
    paths = ["/", "/docs", f"/e/{event}?seats=3", f"/r/{created['link']}", f"/d/{token}", "/e/evt_none"]
    paths += [f"/e/{event}?seats=3&step=details", "/docs?operation=register"]
    return {path: (await platform.public.get(path)).text for path in paths}


async def test_pages_are_self_contained_and_accessible():
    """Pages have no external URLs and no inline scripts or styles. Fields have labels, and ids are unique."""
    async with running_platform() as platform:
        for path, text in (await every_page(platform)).items():
            outline = Outline(text)
            assert all(not urlsplit(address).netloc for address in outline.addresses), path
            assert outline.inline == [], path
            assert set(outline.fields) <= outline.labels, path
            assert len(set(outline.ids)) == len(outline.ids), path
            assert '<html lang="en">' in text
            for address in outline.addresses:
                if address.startswith("/assets/"):
                    asset = await platform.public.get(address)
                    assert asset.status_code == 200
                    assert "immutable" in asset.headers["cache-control"]


async def test_pages_send_security_and_cache_headers():
    """URLs can contain secret links, so they must not leak through referrers, frames or caches."""
    async with running_platform() as platform:
        for path in await every_page(platform):
            response = await platform.public.get(path)
            cache_control = "private, no-cache" if "step=details" in path else "public, max-age=0, s-maxage=3"
            public = (path == "/" or path.startswith("/e/")) and response.status_code == 200
            assert response.headers["cache-control"] == (cache_control if public else "no-store")
            assert response.headers["referrer-policy"] == "no-referrer"
            assert response.headers["x-content-type-options"] == "nosniff"
            policy = response.headers["content-security-policy"]
            assert "default-src 'none'" in policy
            assert "unsafe" not in policy
            assert "frame-ancestors 'none'" in policy


async def test_language_follows_accept_language_unless_the_url_overrides_it():
    async with running_platform() as platform:
        event = await platform.open_event()
        german = await platform.public.get(f"/e/{event}", headers={"accept-language": "de"})
        assert "Feier" in german.text
        assert "Weiter" in german.text
        assert german.headers["content-language"] == "de"
        english = await platform.public.get(f"/e/{event}?lang=en", headers={"accept-language": "de"})
        assert "Party" in english.text
        missing = await platform.public.get("/e/x", headers={"accept-language": "de"})
        assert missing.status_code == 404
        assert "Diese Veranstaltung gibt es nicht" in missing.text


async def test_an_event_is_found_by_its_slug():
    async with running_platform() as platform:
        event = await platform.open_event(slug="autumn")
        by_id, by_slug = [await platform.public.get(path) for path in (f"/e/{event}", "/e/acme/autumn")]
        assert by_slug.status_code == 200
        assert f'action="{by_slug.url.path}"' in by_slug.text
        assert by_id.text.replace(f'"/e/{event}"', '"/e/acme/autumn"') == by_slug.text


async def test_form_registers_once_without_javascript_even_if_submitted_twice():
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        page = await platform.public.get(f"/e/{event}?seats=2&step=details")
        hidden = Outline(page.text).hidden
        form_data = FORM_DATA | {"key": hidden["key"]}
        responses = [await platform.public.post(f"/e/{event}", data=form_data) for _ in range(2)]
        assert [response.status_code for response in responses] == [303, 303]
        assert responses[0].headers["location"] == responses[1].headers["location"]
        order_page = await platform.public.get(responses[0].headers["location"])
        assert texts("en", "pages")["status_confirmed"] in order_page.text
        assert "Byron" in order_page.text
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert len(rows) == 1
        assert rows[0]["answers"] == {"how": "a", "news": False}
        assert rows[0]["contact"]["locale"] == "en"


async def test_invalid_form_is_redisplayed_with_errors_input_and_key():
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        key = new_idempotency_key()
        form_data = FORM_DATA | {"key": key, "email": "nobody", "q.how": "", "s1.attendee": "Byron"}
        response = await platform.public.post(f"/e/{event}", data=form_data)
        assert response.status_code == 422
        assert response.text.count('aria-invalid="true"') == 2
        assert "has no @" in response.text
        assert 'value="Byron"' in response.text
        assert Outline(response.text).hidden["key"] == key


async def test_outdated_form_is_redisplayed_in_the_current_version():
    """A question that was never shown must not count as answered with no."""
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        photos = {"key": "photos", "label": "Photos?", "kind": "boolean"}
        new_form = {"version": 2, "min_version": 1, "questions": [*FORM["questions"], photos]}
        await platform.organizer.patch(f"/v1/events/{event}", json={"form": new_form})
        form_data = FORM_DATA | {"key": new_idempotency_key()}
        page = await platform.public.post(f"/e/{event}", data=form_data)
        assert page.status_code == 422
        assert "The form has changed" in page.text
        assert 'value="nuts"' in page.text
        assert 'name="q.photos"' in page.text
        submitted = await platform.public.post(f"/e/{event}", data=form_data | Outline(page.text).hidden)
        assert submitted.status_code == 303


async def test_a_refused_form_gets_a_new_key():
    """Reusing the idempotency key would only replay the refusal."""
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM, pools=[{"key": "main", "capacity": 1}], waitlist=None)
        key = new_idempotency_key()
        response = await platform.public.post(f"/e/{event}", data=FORM_DATA | {"key": key})
        assert response.status_code == 409
        assert "Sold out" in response.text
        assert Outline(response.text).hidden["key"] != key


async def test_waiting_page_refreshes_until_it_can_show_the_decision():
    """The second order exceeds the default limit of ten tickets."""
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        await platform.stop_processing()
        waiting = await platform.register(
            event, order_body("Eve", answers={"how": "a"}), prefer="respond-async"
        )
        refused = await platform.register(
            event, order_body("Eve", 11, answers={"how": "a"}), prefer="respond-async"
        )
        pages = [f"/d/{response.headers['location'].rpartition('/')[2]}" for response in (waiting, refused)]
        page = await platform.public.get(pages[1])
        assert page.status_code == 200
        assert 'http-equiv="refresh"' in page.text
        assert ">1</span>" in page.text and "person ahead of you" in page.text
        await platform.start_processing()
        await platform.public.get(refused.headers["location"])
        decided = await platform.public.get(pages[0])
        assert decided.status_code == 303
        assert decided.headers["location"].startswith("/r/r1")
        problem = await platform.public.get(pages[1])
        assert problem.status_code == 422
        assert "Too many tickets at once" in problem.text


async def test_a_registration_is_confirmed_and_cancelled_by_its_buttons():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}], holds={"ttl_s": 600})
        created = (await platform.register(event, order_body("Ada", 2))).json()
        path = f"/r/{created['link']}"
        page = await platform.public.get(path)
        assert "Reserved for you" in page.text
        submitted = page
        for _ in range(2):
            submitted = await platform.public.post(
                f"{path}/confirm", data={"key": Outline(page.text).hidden["key"][:32]}
            )
            assert submitted.status_code == 303
        page = await platform.public.get(submitted.headers["location"])
        assert "You’re going" in page.text
        assert page.text.count('class="qr"') == 2
        ticket_number = created["registration"]["seats"][0]["number"]
        submitted = await platform.public.post(
            f"{path}/cancel", data={"key": new_idempotency_key(), "seat": str(ticket_number)}
        )
        page = await platform.public.get(submitted.headers["location"])
        assert "Ticket 1 was cancelled." in page.text
        assert page.text.count('class="qr"') == 1
        await platform.public.post(f"{path}/cancel", data={"key": new_idempotency_key()})
        page = await platform.public.get(path)
        assert "Order cancelled" in page.text
        assert "<form" not in page.text
        again = await platform.public.post(
            f"{path}/cancel", data={"key": new_idempotency_key(), "seat": "99"}
        )
        assert again.status_code == 409
        assert "The registration is no longer active" in again.text


async def test_names_and_answers_are_corrected_on_a_page():
    async with running_platform() as platform:
        body = order_body("Ada", 2, answers={"how": "a"})
        body["seats"] = [
            {"category": "std"},
            {"category": "std", "attendee": ATTENDEE, "answers": {"diet": "x"}},
        ]
        created = (await platform.register(await platform.open_event(form=FORM), body)).json()
        path = f"/r/{created['link']}"
        assert f'href="{path}/change?lang=en"' in (await platform.public.get(path)).text
        page = Outline((await platform.public.get(f"{path}/change")).text)
        assert set(page.fields) <= page.labels
        form_data = page.hidden | {
            "name": "", "s0.q.diet": "nuts", "s1.attendee": "Byron", "s1.q.diet": "", "q.how": "a",
            "q.news": "true",
        }  # fmt: skip
        faulty = await platform.public.post(f"{path}/change", data=form_data)
        assert faulty.status_code == 422
        assert 'value="nuts"' in faulty.text
        submitted = await platform.public.post(f"{path}/change", data=form_data | {"name": "Ada King"})
        assert "Changes saved." in (await platform.public.get(submitted.headers["location"])).text
        view = (await platform.public.get(f"/v1/registrations/{created['link']}")).json()
        tickets = view["registration"]["seats"]
        assert (view["contact"]["name"], view["answers"]) == ("Ada King", {"how": "a", "news": True})
        assert [(ticket["attendee"], ticket["answers"]) for ticket in tickets] == [
            (None, {"diet": "nuts"}), (ATTENDEE, {}),
        ]  # fmt: skip
        await platform.public.post(f"{path}/cancel", data={"key": new_idempotency_key()})
        assert "/change" not in (await platform.public.get(path)).text
        late = await platform.public.post(
            f"{path}/change", data=form_data | {"name": "Eve", "key": new_idempotency_key()}
        )
        assert late.status_code == 409


async def test_stale_change_form_does_not_overwrite_concurrent_changes():
    photos = {"key": "photos", "label": "Photos?", "kind": "permission", "scope": "seat"}
    form = {"version": 1, "questions": [*FORM["questions"], photos]}
    async with running_platform() as platform:
        tickets = [
            {"category": "std", "attendee": {"name": name}, "answers": {"diet": diet, "photos": True}}
            for name, diet in (("Ada", "fish"), ("Bob", "nuts"), ("Cleo", "milk"))
        ]
        body = order_body("Ada", 3, answers={"how": "a", "news": True}) | {"seats": tickets}
        created = (await platform.register(await platform.open_event(form=form), body)).json()
        path = f"/r/{created['link']}"
        registration_id = created["registration"]["id"]
        first, _, third = (ticket["number"] for ticket in created["registration"]["seats"])
        stale_fields = Outline((await platform.public.get(f"{path}/change")).text).hidden
        assert (
            await platform.organizer.post(f"/v1/registrations/{registration_id}/cancel", json={"seat": first})
        ).is_success
        corrected = {"seats": [{"number": third, "answers": {"diet": "no milk"}}]}
        assert (
            await platform.organizer.patch(f"/v1/registrations/{registration_id}", json=corrected)
        ).is_success
        revocation = {"key": new_idempotency_key(), "question": "photos", "seat": str(third), "allow": ""}
        assert (await platform.public.post(f"{path}/permissions", data=revocation)).status_code == 303
        answer_fields = {"s0.q.diet": "fish", "s1.q.diet": "no nuts", "s2.q.diet": "milk", "q.how": "a"}
        allowed = {f"s{index}.q.photos": "true" for index in range(3)}
        names = {"name": "Ada", "s0.attendee": "Ada", "s1.attendee": "Bob", "s2.attendee": "Cleo"}
        submitted = await platform.public.post(
            f"{path}/change", data=stale_fields | names | answer_fields | allowed
        )
        assert submitted.status_code == 303
        view = (await platform.public.get(f"/v1/registrations/{created['link']}")).json()
        assert view["answers"] == {"how": "a", "news": False}
        remaining = view["registration"]["seats"][1:]
        assert [(ticket["attendee"]["name"], ticket["answers"]) for ticket in remaining] == [
            ("Bob", {"diet": "no nuts", "photos": True}), ("Cleo", {"diet": "no milk", "photos": False}),
        ]  # fmt: skip


@pytest.mark.parametrize(("language", "words"), [("en", "couldn’t deliver"), ("de", "nicht zugestellt")])
async def test_registration_page_has_a_hidden_bounce_notice(language, words):
    """The page's script reveals the notice if the ticket mail bounces."""
    async with running_platform() as platform:
        event = await platform.open_event()
        link = (await platform.register(event, order_body("Ada"))).json()["link"]
        page = (await platform.public.get(f"/r/{link}?lang={language}&done=register")).text
        [script] = re.findall(r'src="([^"]*registration[^"]*)"', page)
        assert '"mail-returned"' in (await platform.public.get(script)).text
        assert re.search(rf'id="mail-returned"[^>]* hidden[^>]*>\s*<p>[^<]*{words}', page)


@pytest.mark.parametrize("action", ["close", "cancel"])
async def test_closed_or_cancelled_event_shows_a_notice_and_no_form(action):
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.organizer.post(f"/v1/events/{event}/{action}")
        page = await platform.public.get(f"/e/{event}")
        assert page.status_code == 200
        assert Outline(page.text).fields == []
        assert 'id="closed"' in page.text
        assert Outline((await platform.public.get(f"/e/{event}?step=details")).text).fields == []


async def test_registration_page_of_a_cancelled_event_shows_no_ticket():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event)).json()
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        text = (await platform.public.get(f"/r/{created['link']}?lang=en")).text
        assert re.findall(r"<h1>(.*?)<", text) == ["Cancelled"]
        assert "The organizer cancelled this event." in text
        assert "/cancel" not in text
        assert created["registration"]["seats"][0]["ticket"] not in text
        change = await platform.public.get(f"/r/{created['link']}/change?lang=en")
        assert (change.status_code, change.headers["location"]) == (303, f"/r/{created['link']}?lang=en")


async def test_user_supplied_text_is_html_escaped():
    async with running_platform() as platform:
        evil = "<script>alert(1)</script>'\"&"
        event = await platform.open_event(title=evil, description=evil, venue=evil)
        body = order_body("Ada")
        body["contact"]["name"] = evil
        created = (await platform.register(event, body)).json()
        for path in (f"/e/{event}", f"/r/{created['link']}"):
            text = (await platform.public.get(path)).text
            assert "<script>alert" not in text
            assert "&lt;script&gt;" in text


@pytest.mark.parametrize(
    ("opening", "message", "has_form"),
    [
        ({"windows": [{"opens_at": "2030-03-01T09:00:00Z"}]}, "opens Friday 1 March 2030, 10:00", True),
        ({"windows": [{"closes_at": "2020-03-01T09:00:00Z"}]}, "Registration is closed.", False),
        (
            {"categories": [{"key": "std", "opens_at": "2030-03-01T09:00:00Z"}]},
            "opens Friday 1 March 2030, 10:00",
            False,
        ),
        (
            {"categories": [{"key": "std", "closes_at": "2020-03-01T09:00:00Z"}]},
            "Registration is closed.",
            False,
        ),
    ],
)
async def test_a_page_says_when_registration_opens(opening, message, has_form):
    """Before a registration window opens, the form can already be filled in."""
    async with running_platform() as platform:
        path = f"/e/{await platform.open_event(**opening)}?lang=en"
        for query in ("", "&step=details"):
            text = (await platform.public.get(path + query)).text
            assert message in text.replace("\u00a0", " ")
        assert ("email" in Outline(text).fields) is has_form
        assert (re.search(r'data-opens="[1-9]', text) is not None) is message.startswith("opens")
        assert ('id="order"' in text) is has_form


@pytest.mark.parametrize(
    ("data", "content_type", "status"),
    [
        ({"key": "short"}, None, 400),
        ({}, "text/plain", 415),
        ({"key": "k" * 32, "seats": "999999999999"}, None, 422),
        ({f"f{n}": "x" for n in range(1_100)}, None, 422),
    ],
)
async def test_malformed_form_submissions_get_client_errors(data, content_type, status):
    async with running_platform() as platform:
        event = await platform.open_event()
        headers = {"content-type": content_type} if content_type else {}
        response = await platform.public.post(f"/e/{event}", data=data, headers=headers)
        assert response.status_code == status


def test_qr_code_is_a_self_contained_svg():
    svg = qr_code("T1AAAAATJN6KR7KK5JHRNKYNY").svg()
    assert svg.startswith("<svg")
    assert "href" not in svg
    assert "style=" not in svg


async def test_links_on_the_start_page_resolve():
    async with running_platform() as platform:
        page = await platform.public.get("/")
        addresses = Outline(page.text).addresses
        assert "/console" in addresses  # not fetched: this test runs no console
        for address in set(addresses) - {"/console"}:
            assert (await platform.public.get(address)).status_code == 200, address
        assert EVENT["slug"] not in page.text


async def test_transfer_or_check_in_receipt_does_not_reveal_the_registration_link():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event)).json()
        guest = (await platform.register(event, order_body("Eve"))).json()["registration"]["seats"][0]
        scan = {"ticket": guest["ticket"], "scan_id": "1"}
        async_headers = {"prefer": "respond-async"}
        await platform.stop_processing()
        transferred = await platform.public.post(
            f"/v1/registrations/{created['link']}/transfer", json={"contact": ATTENDEE}, headers=async_headers
        )
        scanned = await platform.organizer.post(
            f"/v1/events/{event}/check-ins", json=scan, headers=async_headers
        )
        await platform.start_processing()
        for response in (transferred, scanned):
            assert response.status_code == 202
            decided = await platform.public.get(response.headers["location"], headers={"prefer": "wait=5"})
            assert decided.status_code == 200
            receipt_page = await platform.public.get(f"/d/{response.headers['location'].rpartition('/')[2]}")
            assert receipt_page.status_code == 404
            assert "location" not in receipt_page.headers


async def test_status_message_uses_a_language_that_the_event_offers():
    async with running_platform() as platform:
        created = (
            await platform.register(await platform.open_event(languages=["en"]), order_body("Ada"))
        ).json()
        page = (await platform.public.get(f"/r/{created['link']}?lang=de&done=pending")).text
        assert texts("en", "pages")["done_pending"] in page
        assert texts("de", "pages")["done_pending"] not in page
