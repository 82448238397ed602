"""Tests for the API with which organizers customize mail templates: validating, saving, previewing,
test-sending and deleting.

The platform runs in memory, and its sample event is called "Party". No mail is sent: a test mail is only
queued, as an encrypted task (action) for the notification service.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from email import message_from_bytes, policy
from typing import Any

import msgspec
import pytest

from tests.support.platform import Platform, running_platform
from veltrix.domain import limits
from veltrix.domain.mail.kinds import TEMPLATED
from veltrix.formats.encoding.encryption import decrypt_secret
from veltrix.ports.notification.admin_actions import AdminActionKind

TEMPLATE_PATH = "/v1/templates/reminder/en"
TEMPLATE = {
    "subject": "Soon: {{ title }}",
    "text": "Hello {{ name }}, on {{ date }}:\n\n{{ seats }}\n{{ link }}\n",
}


@pytest.fixture
async def platform() -> AsyncIterator[Platform]:
    async with running_platform() as platform:
        yield platform


async def test_a_template_is_saved_read_replaced_and_removed(platform: Platform):
    saved = await platform.organizer.put(TEMPLATE_PATH, json=TEMPLATE)
    assert saved.status_code == 200, saved.text
    assert (saved.json()["version"], saved.headers["etag"]) == (1, '"1"')
    read = await platform.organizer.get(TEMPLATE_PATH)
    assert read.json() == saved.json()
    replaced = await platform.organizer.put(
        TEMPLATE_PATH, json=TEMPLATE | {"subject": "Now"}, headers={"if-match": '"1"'}
    )
    assert (replaced.status_code, replaced.json()["version"]) == (200, 2)
    stale = await platform.organizer.put(TEMPLATE_PATH, json=TEMPLATE, headers={"if-match": '"1"'})
    assert stale.status_code == 412
    listed = (await platform.organizer.get("/v1/templates")).json()
    assert [(template["kind"], template["locale"], template["version"]) for template in listed["items"]] == [
        ("reminder", "en", 2)
    ]
    assert listed["kinds"] == list(TEMPLATED)
    assert {variable["name"] for variable in listed["variables"]} >= {"title", "name", "link", "seats"}
    assert (await platform.organizer.delete(TEMPLATE_PATH)).status_code == 204
    for response in (
        await platform.organizer.get(TEMPLATE_PATH),
        await platform.organizer.delete(TEMPLATE_PATH),
    ):
        assert response.status_code == 404
        assert response.json()["type"] == "urn:veltrix:problem:unknown_template"


async def test_template_locale_is_normalized(platform: Platform):
    assert (await platform.organizer.put("/v1/templates/held/DE-ch", json=TEMPLATE)).json()[
        "locale"
    ] == "de-CH"
    assert (await platform.organizer.get("/v1/templates/held/de-CH")).status_code == 200


INVALID_TEMPLATES: list[tuple[dict[str, str], str, str]] = [
    (
        {"text": "{% for i in range(1000000000) %}x{% endfor %}"},
        "/text",
        "repeats something 1000000000 times",
    ),
    (
        {"text": "{% for a in range(999) %}{% for b in range(999) %}x{% endfor %}{% endfor %}"},
        "/text",
        "998001",
    ),
    ({"text": "{{ 9**9**9 }}"}, "/text", "templates have no 'Pow'"),
    ({"text": "{{ title.__class__ }}"}, "/text", "templates have no parts of values"),
    ({"text": "{% include '/etc/passwd' %}"}, "/text", "templates have no 'include'"),
    ({"text": "{{ tilte }}"}, "/text", "'tilte' is unknown"),
    ({"text": "{{ name|upper }}"}, "/text", "does something with 'name'"),
    ({"text": "{{ title"}, "/text", "line 1"),
    ({"text": " \n"}, "/text", "is empty"),
    ({"html": "<script>alert(1)</script>"}, "/html", "'<script'"),
    ({"html": "{{ title|safe }}"}, "/html", "uses the filter 'safe'"),
    ({"subject": "{{ name }}"}, "/subject", "differs from person to person"),
    ({"subject": "Hi\0"}, "/subject", "has a character that e-mails cannot contain"),
    ({"subject": ""}, "/subject", "is empty"),
]


@pytest.mark.parametrize(("change", "field", "fault"), INVALID_TEMPLATES, ids=lambda value: str(value)[:40])
async def test_invalid_template_is_rejected_by_save_preview_and_test_send(
    platform: Platform, change: dict[str, str], field: str, fault: str
):
    for method, path, extra_fields in (
        ("PUT", TEMPLATE_PATH, {}),
        ("POST", f"{TEMPLATE_PATH}/preview", {}),
        ("POST", f"{TEMPLATE_PATH}/test", {"to": "me@example.org"}),
    ):
        response = await platform.organizer.request(method, path, json=TEMPLATE | change | extra_fields)
        assert response.status_code == 422
        [error] = response.json()["errors"]
        assert error["field"] == field
        assert fault in error["fault"]
        assert error["remedy"]
    assert (await platform.organizer.get("/v1/templates")).json()["items"] == []
    assert await platform.notification_settings.actions(after_seq=0, limit=10) == []


async def test_unknown_kind_or_invalid_locale_is_rejected(platform: Platform):
    response = await platform.organizer.put("/v1/templates/remainder/en", json=TEMPLATE)
    assert response.status_code == 422
    assert "reminder" in response.text
    assert (await platform.organizer.put("/v1/templates/reminder/e", json=TEMPLATE)).status_code == 422


async def test_preview_uses_the_draft_else_the_saved_else_the_standard_template(platform: Platform):
    event = await platform.open_event()
    standard = (await platform.organizer.post(f"{TEMPLATE_PATH}/preview")).json()
    assert (standard["source"], standard["subject"]) == ("standard", "Reminder: Sample event")
    draft = (
        await platform.organizer.post(f"{TEMPLATE_PATH}/preview", json=TEMPLATE | {"event": event})
    ).json()
    assert (draft["source"], draft["subject"]) == ("draft", "Soon: Party")
    assert "Hello Alex Sample, on 2031-05-01" in draft["text"]
    assert "<table" in draft["html"]
    assert any("unsubscribe" in warning for warning in draft["warnings"])
    await platform.organizer.put(TEMPLATE_PATH, json=TEMPLATE | {"html": "<h1>{{ title }}</h1>{{ name }}"})
    custom = (await platform.organizer.post(f"{TEMPLATE_PATH}/preview", json={"event": event})).json()
    assert (custom["source"], custom["html"]) == ("yours", "<h1>Party</h1>Alex Sample\n")
    assert any("'link'" in warning for warning in custom["warnings"])


async def test_event_title_is_escaped_in_html(platform: Platform):
    event = await platform.open_event(title="<b>Party</b> & more")
    for html in ("", "<p>{{ title }}</p>"):
        body = {"subject": "{{ title }}", "text": "{{ title }} {{ link }}", "html": html, "event": event}
        preview = (await platform.organizer.post(f"{TEMPLATE_PATH}/preview", json=body)).json()
        assert "&lt;b&gt;Party&lt;/b&gt; &amp; more" in preview["html"]
        assert preview["subject"] == "<b>Party</b> & more"


async def test_a_test_mail_goes_to_the_domains_ascii_form(platform: Platform):
    response = await platform.organizer.post(
        f"{TEMPLATE_PATH}/test", json=TEMPLATE | {"to": "Me <me@straße.de>"}
    )
    assert response.status_code in (200, 202)
    [action] = await platform.notification_settings.actions(after_seq=0, limit=10)
    payload = decrypt_secret(action.payload, b"t" * 32, "acme", "test_mail")
    to, _ = msgspec.msgpack.decode(payload, type=tuple[str, bytes])
    assert to == "me@xn--strae-oqa.de"


async def test_sample_mail_is_queued_once_and_stored_encrypted(platform: Platform):
    """`order` in the response is the number of the queued task."""
    body = TEMPLATE | {"to": "me@example.org"}
    responses = [
        await platform.organizer.post(
            f"{TEMPLATE_PATH}/test", json=body, headers={"idempotency-key": "a" * 32}
        )
        for _ in range(2)
    ]
    assert [response.json()["order"] for response in responses] == [1, 1]
    [action] = await platform.notification_settings.actions(after_seq=0, limit=10)
    assert action.kind is AdminActionKind.DIRECT_MAIL
    assert b"example.org" not in action.payload
    payload = decrypt_secret(action.payload, b"t" * 32, "acme", "test_mail")
    to, raw = msgspec.msgpack.decode(payload, type=tuple[str, bytes])
    assert to == "me@example.org"
    mail: Any = message_from_bytes(raw, policy=policy.default)
    assert (mail["to"].addresses[0].addr_spec, mail["subject"]) == ("me@example.org", "Soon: Sample event")
    injection_response = await platform.organizer.post(
        f"{TEMPLATE_PATH}/test", json=TEMPLATE | {"to": "me@example.org\r\nBcc: x@y.z"}
    )
    assert injection_response.status_code == 422


async def test_templates_are_isolated_per_organizer_and_need_write_scope(platform: Platform):
    event = await platform.open_event()
    await platform.organizer.put(TEMPLATE_PATH, json=TEMPLATE)
    other = platform.client(await platform.new_key("read", "write", organizer="other"))
    assert (await other.get("/v1/templates")).json()["items"] == []
    assert (await other.get(TEMPLATE_PATH)).status_code == 404
    assert (await other.post(f"{TEMPLATE_PATH}/preview", json={"event": event})).status_code == 404
    reader = platform.client(await platform.new_key("read"))
    assert (await reader.put(TEMPLATE_PATH, json=TEMPLATE)).status_code == 403
    assert (await platform.public.get(TEMPLATE_PATH)).status_code == 401


async def test_template_limit_blocks_new_templates_but_not_replacements(
    platform: Platform, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(limits, "TEMPLATES_PER_ORGANIZER_MAX", 1)
    assert (await platform.organizer.put(TEMPLATE_PATH, json=TEMPLATE)).status_code == 200
    assert (await platform.organizer.put("/v1/templates/held/en", json=TEMPLATE)).status_code == 409
    assert (await platform.organizer.put(TEMPLATE_PATH, json=TEMPLATE)).status_code == 200


async def test_concurrent_saves_both_succeed_with_consecutive_versions(platform: Platform):
    responses = await asyncio.gather(
        *(platform.organizer.put(TEMPLATE_PATH, json=TEMPLATE) for _ in range(2))
    )
    assert sorted(response.json()["version"] for response in responses) == [1, 2]
