"""Tests for the mail template API: validating, saving, previewing, test-sending and deleting."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from email import message_from_bytes, policy
from typing import Any

import msgspec
import pytest

from tests.support.house import House, a_house
from veltrix.domain import limits
from veltrix.domain.mail.kinds import TEMPLATED
from veltrix.encoding.encryption import decrypt_secret
from veltrix.ports.notification.admin_actions import AdminActionKind

ONE = "/v1/templates/reminder/en"
TEXT = {
    "subject": "Soon: {{ title }}",
    "text": "Hello {{ name }}, on {{ date }}:\n\n{{ seats }}\n{{ link }}\n",
}


@pytest.fixture
async def house() -> AsyncIterator[House]:
    async with a_house() as house:
        yield house


async def test_a_template_is_saved_read_replaced_and_removed(house: House):
    saved = await house.organizer.put(ONE, json=TEXT)
    assert saved.status_code == 200, saved.text
    assert (saved.json()["version"], saved.headers["etag"]) == (1, '"1"')
    read = await house.organizer.get(ONE)
    assert read.json() == saved.json()
    replaced = await house.organizer.put(ONE, json=TEXT | {"subject": "Now"}, headers={"if-match": '"1"'})
    assert (replaced.status_code, replaced.json()["version"]) == (200, 2)
    stale = await house.organizer.put(ONE, json=TEXT, headers={"if-match": '"1"'})
    assert stale.status_code == 412
    listed = (await house.organizer.get("/v1/templates")).json()
    assert [(template["kind"], template["locale"], template["version"]) for template in listed["items"]] == [
        ("reminder", "en", 2)
    ]
    assert listed["kinds"] == list(TEMPLATED)
    assert {variable["name"] for variable in listed["variables"]} >= {"title", "name", "link", "seats"}
    assert (await house.organizer.delete(ONE)).status_code == 204
    for response in (await house.organizer.get(ONE), await house.organizer.delete(ONE)):
        assert (response.status_code, response.json()["type"]) == (
            404,
            "urn:veltrix:problem:unknown_template",
        )


async def test_template_locale_is_normalized(house: House):
    assert (await house.organizer.put("/v1/templates/held/DE-ch", json=TEXT)).json()["locale"] == "de-CH"
    assert (await house.organizer.get("/v1/templates/held/de-CH")).status_code == 200


HOSTILE: list[tuple[dict[str, str], str, str]] = [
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


@pytest.mark.parametrize(("change", "field", "fault"), HOSTILE, ids=lambda response: str(response)[:40])
async def test_invalid_template_is_rejected_by_save_preview_and_test_send(
    house: House, change: dict[str, str], field: str, fault: str
):
    for method, path, extra_fields in (
        ("PUT", ONE, {}),
        ("POST", f"{ONE}/preview", {}),
        ("POST", f"{ONE}/test", {"to": "me@example.org"}),
    ):
        response = await house.organizer.request(method, path, json=TEXT | change | extra_fields)
        assert response.status_code == 422
        [error] = response.json()["errors"]
        assert error["field"] == field
        assert fault in error["fault"]
        assert error["remedy"]
    assert (await house.organizer.get("/v1/templates")).json()["items"] == []
    assert await house.notification_settings.actions(0, 10) == []


async def test_unknown_kind_or_invalid_locale_is_rejected(house: House):
    response = await house.organizer.put("/v1/templates/remainder/en", json=TEXT)
    assert response.status_code == 422
    assert "reminder" in response.text
    assert (await house.organizer.put("/v1/templates/reminder/e", json=TEXT)).status_code == 422


async def test_preview_uses_the_draft_else_the_saved_else_the_standard_template(house: House):
    event = await house.open_event()
    standard = (await house.organizer.post(f"{ONE}/preview")).json()
    assert (standard["source"], standard["subject"]) == ("standard", "Reminder: Sample event")
    draft = (await house.organizer.post(f"{ONE}/preview", json=TEXT | {"event": event})).json()
    assert (draft["source"], draft["subject"]) == ("draft", "Soon: Party")
    assert "Hello Alex Sample, on 2031-05-01" in draft["text"]
    assert "<table" in draft["html"]
    assert any("unsubscribe" in warning for warning in draft["warnings"])
    await house.organizer.put(ONE, json=TEXT | {"html": "<h1>{{ title }}</h1>{{ name }}"})
    custom = (await house.organizer.post(f"{ONE}/preview", json={"event": event})).json()
    assert (custom["source"], custom["html"]) == ("yours", "<h1>Party</h1>Alex Sample\n")
    assert any("'link'" in warning for warning in custom["warnings"])


async def test_event_title_is_escaped_in_html(house: House):
    event = await house.open_event(title="<b>Party</b> & more")
    for html in ("", "<p>{{ title }}</p>"):
        body = {"subject": "{{ title }}", "text": "{{ title }} {{ link }}", "html": html, "event": event}
        preview = (await house.organizer.post(f"{ONE}/preview", json=body)).json()
        assert "&lt;b&gt;Party&lt;/b&gt; &amp; more" in preview["html"]
        assert preview["subject"] == "<b>Party</b> & more"


async def test_a_test_mail_goes_to_the_domains_ascii_form(house: House):
    response = await house.organizer.post(f"{ONE}/test", json=TEXT | {"to": "Me <me@straße.de>"})
    assert response.status_code in (200, 202)
    [action] = await house.notification_settings.actions(0, 10)
    payload = decrypt_secret(action.payload, b"t" * 32, "acme", "test_mail")
    to, _ = msgspec.msgpack.decode(payload, type=tuple[str, bytes])
    assert to == "me@xn--strae-oqa.de"


async def test_sample_mail_is_queued_once_and_stored_encrypted(house: House):
    body = TEXT | {"to": "me@example.org"}
    responses = [
        await house.organizer.post(f"{ONE}/test", json=body, headers={"idempotency-key": "a" * 32})
        for _ in range(2)
    ]
    assert [response.json()["order"] for response in responses] == [1, 1]
    [action] = await house.notification_settings.actions(0, 10)
    assert action.kind is AdminActionKind.DIRECT_MAIL
    assert b"example.org" not in action.payload
    payload = decrypt_secret(action.payload, b"t" * 32, "acme", "test_mail")
    to, raw = msgspec.msgpack.decode(payload, type=tuple[str, bytes])
    assert to == "me@example.org"
    mail: Any = message_from_bytes(raw, policy=policy.default)
    assert (mail["to"].addresses[0].addr_spec, mail["subject"]) == ("me@example.org", "Soon: Sample event")
    bad = await house.organizer.post(f"{ONE}/test", json=TEXT | {"to": "me@example.org\r\nBcc: x@y.z"})
    assert bad.status_code == 422


async def test_templates_are_isolated_per_organizer_and_need_write_scope(house: House):
    event = await house.open_event()
    await house.organizer.put(ONE, json=TEXT)
    other = house.client(await house.new_key("read", "write", organizer="other"))
    assert (await other.get("/v1/templates")).json()["items"] == []
    assert (await other.get(ONE)).status_code == 404
    assert (await other.post(f"{ONE}/preview", json={"event": event})).status_code == 404
    reader = house.client(await house.new_key("read"))
    assert (await reader.put(ONE, json=TEXT)).status_code == 403
    assert (await house.public.get(ONE)).status_code == 401


async def test_template_limit_blocks_new_templates_but_not_replacements(
    house: House, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(limits, "TEMPLATES_PER_ORGANIZER_MAX", 1)
    assert (await house.organizer.put(ONE, json=TEXT)).status_code == 200
    assert (await house.organizer.put("/v1/templates/held/en", json=TEXT)).status_code == 409
    assert (await house.organizer.put(ONE, json=TEXT)).status_code == 200


async def test_concurrent_saves_both_succeed_with_consecutive_versions(house: House):
    responses = await asyncio.gather(*(house.organizer.put(ONE, json=TEXT) for _ in range(2)))
    assert sorted(response.json()["version"] for response in responses) == [1, 2]
