"""Tests of writing, scheduling and tracking mails to attendees in the organizer console.

In the message form, the action "send" asks for confirmation and "sure" confirms. Previews address the
placeholder recipient Alex Sample. `sign_in` returns the test browser of a new team member; its `send` submits
a form of the open page.
"""

from __future__ import annotations

import re

from tests.support.console.browsing import running_console
from tests.support.messaging.accounts import until
from tests.support.platform import order_body
from veltrix.ports.members import Role

MESSAGE_FIELDS = {"subject.en": "News: {{ title }}", "text.en": "Hello {{ name }}", "guests": "1"}


async def test_message_is_previewed_scheduled_drafted_and_deleted():
    """The message is scheduled two days before the event, which starts on 1 May 2031 at 08:00 UTC."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        await platform.register(event, order_body("Ada"))
        await platform.register(event, order_body("Bob"))
        member = await sign_in(Role.MANAGER)
        pages = f"/console/events/{event}/messages"
        await member.open(f"{pages}/new?status=confirmed&q=ada")
        fields = MESSAGE_FIELDS | {"status": "confirmed", "q": "ada", "when": "before_start"}
        error_page = await member.send(fields | {"before_start.days": "two", "action": "sure"})
        assert member.page.status_code == 422
        assert re.search(r'name="before_start.days" aria-invalid="true"[^>]* value="two"', error_page)
        assert "News: {{ title }}" in error_page
        fields["before_start.days"] = "2"
        assert "Hello Alex Sample" in await member.send(fields | {"action": "preview"})
        assert "it would reach 1 order." in await member.send(fields | {"action": "send"})
        assert (await platform.organizer.get(f"/v1/events/{event}/messages")).json()["items"] == []
        planned = await member.send(fields | {"action": "sure"})
        assert "The message is scheduled" in planned
        assert ">scheduled<" in await member.open(pages)
        (message,) = (await platform.organizer.get(f"/v1/events/{event}/messages")).json()["items"]
        assert message["to"] == {"status": "confirmed", "q": "ada"}
        assert message["sends_at"] == "2031-04-29T08:00:00.000Z"
        message_path = f"{pages}/{message['id']}"
        assert re.search(r'name="before_start.days"[^>]* value="2"', await member.open(message_path))
        await member.send(fields | {"action": "draft"})
        assert ">draft<" in await member.open(pages)
        await member.open(message_path)
        await member.send({"action": "delete"})
        assert "No messages yet" in member.page.text


async def test_newsletter_consent_question_has_only_the_offered_languages():
    """Otherwise a French browser would get it in French on an English page."""
    async with running_console() as (platform, _, sign_in):
        (await platform.organizer.put("/v1/branding", json={"languages": ["en", "de"]})).raise_for_status()
        event = await platform.open_event()
        ada = await sign_in()
        await ada.open(f"/console/events/{event}/messages")
        await ada.send({}, f"/console/events/{event}/messages/news")
        form = (await platform.organizer.get(f"/v1/events/{event}")).json()["form"]
        assert set(form["questions"][-1]["label"]["values"]) == {"en", "de"}


async def test_message_to_earlier_attendees_counts_only_those_who_consented():
    async with running_console() as (platform, _, sign_in):
        earlier = await platform.open_event(slug="before", pools=[{"key": "main", "capacity": 9}])
        event = await platform.open_event()
        ada = await sign_in()
        page = f"/console/events/{earlier}/messages"
        assert "Add the question" in await ada.open(page)
        text = await ada.send({}, f"{page}/news")
        assert "The question was added" in text and "Add the question" not in text
        for name, agrees in (("Ada", True), ("Bob", False), ("Eve", True)):
            await platform.register(earlier, order_body(name, answers={"news": agrees}))
        assert f'name="earlier.{earlier}"' in await ada.open(f"/console/events/{event}/messages/new")
        content = {"subject.en": "Come to {{ title }}", "text.en": "Hello {{ name }}"}
        audience = {"audience": "earlier", f"earlier.{earlier}": "1", "when": "now"}
        text = await ada.send(
            content | audience | {"action": "send"}, f"/console/events/{event}/messages/new"
        )
        assert "2 people" in text


async def test_a_message_that_is_sent_now_cannot_be_changed_any_more():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        await platform.register(event, order_body("Ada"))
        member = await sign_in(Role.MANAGER)
        pages = f"/console/events/{event}/messages"
        await member.open(f"{pages}/new")
        page = await member.send(MESSAGE_FIELDS | {"when": "now", "action": "sure"})
        assert ">sending<" in page
        assert 'name="subject.en"' not in page
        assert ">scheduled<" not in await member.open(pages)


async def test_a_message_to_selected_people_reaches_only_them():
    """The selection comes from the URL and has no visible field, but must survive submitting the form."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        await platform.register(event, order_body("Ada"))
        bob = (await platform.register(event, order_body("Bob"))).json()["registration"]["id"]
        member = await sign_in()
        assert "<b>Bob</b>" in await member.open(f"/console/events/{event}/messages/new?registrations={bob}")
        await member.send(MESSAGE_FIELDS | {"when": "now", "action": "sure"})
        (message,) = (await platform.organizer.get(f"/v1/events/{event}/messages")).json()["items"]
        assert message["to"] == {"registrations": bob}


async def test_a_message_is_shown_formatted_and_can_be_sent_again():
    """Markdown is rendered and typed HTML is escaped, both in the preview and after sending."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        await platform.register(event, order_body("Ada"))
        member = await sign_in()
        fields = MESSAGE_FIELDS | {"text.en": "**Bring** <u>it</u>, {{ name }}", "when": "now"}

        async def has_started():
            (message,) = (await platform.organizer.get(f"/v1/events/{event}/messages")).json()["items"]
            return message["status"] != "scheduled"

        await member.open(f"/console/events/{event}/messages/new")
        for action in ("preview", "sure"):
            page = await member.send(fields | {"action": action})
            assert "<p><b>Bring</b> &lt;u&gt;it&lt;/u&gt;, Alex Sample</p>" in page
        await until(has_started)
        (resend_url,) = re.findall(r'href="([^"]+\?again=msg_\w+)"', await member.send({"action": "stop"}))
        assert "**Bring**" in await member.open(resend_url)
        await member.send(fields | {"action": "sure"})
        assert len((await platform.organizer.get(f"/v1/events/{event}/messages")).json()["items"]) == 2
