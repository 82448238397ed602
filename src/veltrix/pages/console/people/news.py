"""Pages to list, write and track news: messages to followers, members and attendees, without an event."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple
from urllib.parse import quote, urlencode

from veltrix.features.memberships.store import MembershipList
from veltrix.features.news.operations import NEWS_PATH
from veltrix.features.news.schemas import NewsEvents, NewsOut, NewsPage, NewsPreview, NewsView
from veltrix.formats.formatting.markdown import markdown_to_html
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common import message_forms
from veltrix.pages.console.common.mail_html import letter_body
from veltrix.pages.console.common.navigation import REPORTS_PAGE
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    checked_keys,
    console_form,
    console_page,
)
from veltrix.pages.kit.parts import Badge
from veltrix.ports.access import Scope

_LIST_PATH: Final = "/news"
_PREVIEW_PATH: Final = "/v1/news-preview"
_GROUPS: Final = ("followers", "attendees")


class NewsSummary(NamedTuple):
    message: NewsOut
    subject: str
    group: str
    """A description of the recipients."""
    status: Badge


class OrganizationNewsPages(PageGroup):
    @console_page("GET", _LIST_PATH, "news", Scope.READ)
    async def index(self, visitor: Visitor) -> HttpResponse:
        page = await visitor.api.read(NewsPage, NEWS_PATH, limit=50, cursor=visitor.query.get("cursor", ""))
        lists = await _lists(visitor)
        return visitor.page(
            "news.html",
            rows=[_summary(visitor, news, lists) for news in page.items],
            next_page=page.next_cursor and "?" + urlencode({"cursor": page.next_cursor}),
        )

    @console_page("GET", "/news/new", "newNews", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        """Show an empty form, or a copy of the news named by `again`."""
        if original_id := visitor.query.get("again"):
            original = (await _read(visitor, original_id)).message
            return await _form(visitor, _fields_of(original) | {"when": "now"})
        return await _form(visitor, message_forms.greeting_fields(_languages(visitor)))

    @console_form("/news/new", "writeNews", Scope.WRITE)
    async def write(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        return await _handle_form(visitor, fields, None)

    @console_page("GET", "/news/{message}", "oneNews", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        """Show the form while the news is editable, otherwise its delivery status."""
        view = await _read(visitor, visitor.request.params["message"])
        news = view.message
        if message_forms.is_editable(visitor, news):
            return await _form(visitor, _fields_of(news), news)
        language = _shown_language(visitor, news)
        body = markdown_to_html(news.texts[language].text)
        with suppress(Problem):  # a presented event is over
            request = {"texts": {language: news.texts[language]}, "events": news.events}
            body = letter_body((await visitor.api.call(NewsPreview, "POST", _PREVIEW_PATH, request)).html)
        return visitor.page(
            "message.html",
            summary=_summary(visitor, news, await _lists(visitor)),
            body=body,
            sales_page=f"{REPORTS_PAGE}?by=referrals#table" if news.events and news.began_at else "",
            **await message_forms.delivery_values(visitor, view, _LIST_PATH, news.time_zone),
        )

    @console_form("/news/{message}", "changeNews", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        view = await _read(visitor, visitor.request.params["message"])
        if fields.get("action") in ("stop", "delete"):
            return await message_forms.stop_or_delete(visitor, fields, None, _LIST_PATH, view)
        return await _handle_form(visitor, fields, view.message)


async def _handle_form(visitor: Visitor, fields: Fields, news: NewsOut | None) -> HttpResponse:
    """Handle the form's `action`, which has the same values as for an event's message."""
    action, content = fields.get("action", ""), _content_of(visitor, fields)
    try:
        if action == "test":
            test = content | {"email": fields.get("email", "")}
            await visitor.api.post("/v1/news-test", test, key=visitor.new_key())
        elif action == "send":
            return await _confirmation(visitor, fields, content)
        elif action in message_forms.SAVING_ACTIONS:
            send = message_forms.send_of(fields, (await _offered(visitor)).time_zone)
            return await message_forms.save(visitor, fields, _LIST_PATH, news, content | {"send": send})
    except Problem as problem:
        return await _form(visitor, fields, news, problem)
    return await _form(visitor, fields, news)


async def _confirmation(visitor: Visitor, fields: Fields, content: dict[str, Any]) -> HttpResponse:
    if not any(content["to"].values()):
        raise invalid_body(FieldFault("/to", "no_audience"))
    preview = await visitor.api.call(NewsPreview, "POST", _PREVIEW_PATH, content)
    words, time_zone = visitor.text["news"], (await _offered(visitor)).time_zone
    note = words["delayed"].format(count=preview.delayed) if preview.delayed else ""
    message_forms.add_defaults(visitor, fields)
    return await message_forms.confirmation_page(visitor, fields, words, preview.people, time_zone, note=note)


async def _form(
    visitor: Visitor, fields: Fields, news: NewsOut | None = None, problem: Problem | None = None
) -> HttpResponse:
    lists, events = await _lists(visitor), (await _offered(visitor)).events
    # A choice that is no longer offered, such as a past event, has no box that could be cleared.
    offered = {*(f"list.{each.id}" for each in lists), *(f"event.{each.id}" for each in events)}
    fields = {
        name: value
        for name, value in fields.items()
        if name in offered or not name.startswith(("list.", "event."))
    }
    content, languages = _content_of(visitor, fields), _languages(visitor)
    written, preview = content["texts"], None
    is_complete = written and all(all(words.values()) for words in written.values())
    try:
        if is_complete:
            preview = await visitor.api.call(NewsPreview, "POST", _PREVIEW_PATH, content)
    except Problem as error:
        problem = problem or error
    try:
        counted = preview or await visitor.api.call(NewsPreview, "POST", _PREVIEW_PATH, {"to": content["to"]})
    except Problem as error:
        problem, counted = problem or error, None
    message_forms.add_defaults(visitor, fields)
    return visitor.page(
        "write_news.html",
        problem,
        message=news,
        fields=fields,
        faults=message_forms.faults_by_field(visitor, problem, written, languages),
        languages=languages,
        lists=lists,
        events=events,
        size=visitor.text["news"]["size"].format(count=counted.people) if counted else "",
        is_loading=False,
        preview=preview,
        body=preview and letter_body(preview.html),
        is_tested=not problem and fields.get("action") == "test",
    )


def _content_of(visitor: Visitor, fields: Fields) -> dict[str, Any]:
    groups = {group: bool(fields.get(group)) for group in _GROUPS}
    return {
        "texts": message_forms.texts_of(fields, _languages(visitor)),
        "to": groups | {"membership_lists": checked_keys(fields, "list.")},
        "events": checked_keys(fields, "event."),
    }


def _fields_of(news: NewsOut) -> Fields:
    checked = [
        *(group for group in _GROUPS if getattr(news.to, group)),
        *(f"list.{list_id}" for list_id in news.to.membership_lists),
        *(f"event.{event_id}" for event_id in news.events),
    ]
    return dict.fromkeys(checked, "1") | message_forms.content_fields(news, news.time_zone)


def _summary(visitor: Visitor, news: NewsOut, lists: Sequence[MembershipList]) -> NewsSummary:
    groups = [visitor.text["news"][group] for group in _GROUPS if getattr(news.to, group)]
    groups += [each.name for each in lists if each.id in news.to.membership_lists]
    words = news.texts[_shown_language(visitor, news)]
    return NewsSummary(news, words.subject, ", ".join(groups), message_forms.status_badge(visitor, news))


def _shown_language(visitor: Visitor, news: NewsOut) -> str:
    return visitor.language if visitor.language in news.texts else next(iter(news.texts))


def _languages(visitor: Visitor) -> list[str]:
    """The member's language comes first. People whose language is unknown get the first one with a text."""
    return sorted(visitor.offered_languages, key=lambda language: language != visitor.language)


async def _read(visitor: Visitor, news_id: str) -> NewsView:
    return await visitor.api.read(NewsView, f"{NEWS_PATH}/{quote(news_id, '')}")


async def _offered(visitor: Visitor) -> NewsEvents:
    return await visitor.api.read(NewsEvents, "/v1/news-events")


async def _lists(visitor: Visitor) -> list[MembershipList]:
    return await visitor.console.membership_lists(visitor.member.organizer)
