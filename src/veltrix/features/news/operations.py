"""API operations on news. News is saved, scheduled and stopped like an event's message."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.features.memberships.days import ListDays
from veltrix.features.memberships.store import MembershipStore
from veltrix.features.messaging.mail_templates import send_test_mail
from veltrix.features.messaging.message_editor import MessageEditor, message_headers
from veltrix.features.messaging.message_schemas import (
    Message,
    MessageIn,
    MessageStatus,
    NewsAudience,
    Texts,
    message_due_ms,
    validate_message_texts,
    validate_send_time,
)
from veltrix.features.messaging.webhook_endpoints import Ordered
from veltrix.features.messaging.webhook_operations import action_response, replay_action, request_id
from veltrix.features.news.presentation import referral_of
from veltrix.features.news.schemas import (
    NewsEvent,
    NewsEvents,
    NewsIn,
    NewsOut,
    NewsPage,
    NewsPreview,
    NewsPreviewBody,
    NewsTestBody,
    NewsView,
)
from veltrix.features.news.sending import NewsSender
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.texts import texts as catalogue
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.payment_methods import text_out
from veltrix.foundation.schemas.registration_requests import check_email
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import CURSOR, LIMIT, MESSAGES, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest, JsonResponse, json_response
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.notification.news import NewsReader
from veltrix.ports.notification.previews import Letter
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

NEWS_PATH: Final = "/v1/news"
_ONE_NEWS: Final = NEWS_PATH + "/{message}"
_TEXTS: Final = {"en": {"subject": "Our next term", "text": "Hello {{ name }},\n\nbooking is open."}}
_EXAMPLE: Final = {"to": {"followers": True, "attendees": True}, "texts": _TEXTS}


@dataclass(frozen=True)
class NewsOperations:
    clock: Clock
    settings: LiveSettings
    links: Links
    submitter: CommandSubmitter
    brandings: BrandingStore
    notification: NotificationPorts
    memberships: MembershipStore
    days: ListDays
    editor: MessageEditor
    sender: NewsSender

    @Operation(
        "POST",
        NEWS_PATH,
        "createNews",
        "Create news",
        MESSAGES,
        "`send` schedules it. Recipients are selected at sending time, and each gets one mail. Mails to "
        "members count against the daily limit for invitations.",
        scope=Scope.WRITE,
        etag=True,
        example=_EXAMPLE,
        returns="The news",
        problems=("too_many_messages",),
    )
    async def create(self, request: HttpRequest, key: ApiKey, body: NewsIn) -> Created[NewsView]:
        content, prepare = MessageIn(body.texts, send=body.send), partial(self._prepare, key, body)
        record = await self.editor.create(request, f"POST {NEWS_PATH}", body, content, prepare)
        return await self._response(record, 201)

    @Operation(
        "GET",
        NEWS_PATH,
        "listNews",
        "List news",
        MESSAGES,
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        returns="A page, the newest first",
        problems=("bad_cursor",),
    )
    async def list_news(self, organizer: str, query: Query) -> NewsPage:
        records, next_cursor = await self.editor.page(organizer, "", query)
        time_zone = await self.days.time_zone(organizer)
        return NewsPage([await self._news_out(record, time_zone) for record in records], next_cursor)

    @Operation(
        "GET",
        _ONE_NEWS,
        "getNews",
        "Read news and its delivery status",
        MESSAGES,
        scope=Scope.READ,
        etag=True,
        returns="The news",
        problems=("unknown_message",),
    )
    async def read(self, request: HttpRequest) -> JsonResponse[NewsView]:
        return await self._response(await self.editor.read(request))

    @Operation(
        "PUT",
        _ONE_NEWS,
        "changeNews",
        "Change news that is not sent yet",
        MESSAGES,
        "Replaces all of it. Without `send`, it becomes a draft again.",
        scope=Scope.WRITE,
        etag=True,
        if_match=True,
        example=_EXAMPLE,
        returns="The news",
        problems=("unknown_message", "message_sent"),
    )
    async def change(self, request: HttpRequest, key: ApiKey, body: NewsIn) -> JsonResponse[NewsView]:
        content, prepare = MessageIn(body.texts, send=body.send), partial(self._prepare, key, body)
        return await self._response(await self.editor.change(request, content, prepare))

    @Operation(
        "DELETE",
        _ONE_NEWS,
        "stopNews",
        "Stop or delete news",
        MESSAGES,
        "News that is being sent is stopped, and stays in the list. Any other news is deleted.",
        scope=Scope.WRITE,
        if_match=True,
        problems=("unknown_message",),
    )
    async def stop(self, request: HttpRequest) -> None:
        await self.editor.stop(request)

    @Operation(
        "GET",
        "/v1/news-events",
        "listNewsEvents",
        "List the events that news can present",
        MESSAGES,
        scope=Scope.READ,
        returns="The events, the earliest first",
    )
    async def list_events(self, organizer: str) -> NewsEvents:
        events = [
            NewsEvent(
                event.id,
                text_out(event.spec.title),
                event.spec.planned_start,
                not event.spec.has_date() or UNSET,
            )
            for event in await self.sender.presenter.offered(organizer)
        ]
        return NewsEvents(events, await self.days.time_zone(organizer))

    @Operation(
        "POST",
        "/v1/news-preview",
        "previewNews",
        "Preview news, and count its recipients",
        MESSAGES,
        "Renders it for a sample person.",
        scope=Scope.READ,
        idempotency=Idempotency.READ_ONLY,
        example=_EXAMPLE,
        returns="The mail",
    )
    async def preview(self, organizer: str, body: NewsPreviewBody) -> NewsPreview:
        await self._validate(organizer, body.texts or {}, body.to, body.events)
        letter = Letter("", "", "", "")
        if body.texts:
            letter = await self._sample(organizer, body.texts, body.to, body.events)
        recipients = await self.sender.audiences.recipients(organizer, body.to)
        member_count = sum(recipient.is_member for recipient in recipients)
        delayed = max(0, member_count - await self.sender.quota.remaining_today(organizer))
        return NewsPreview(letter.subject, letter.text, letter.html, len(recipients), delayed)

    @Operation(
        "POST",
        "/v1/news-test",
        "testNews",
        "Send news to yourself",
        MESSAGES,
        "Sent within seconds, with sample data.",
        scope=Scope.WRITE,
        replay=replay_action,
        example={"texts": _TEXTS, "email": "me@example.org"},
        returns="The request was accepted",
    )
    async def test(self, request: HttpRequest, key: ApiKey, body: NewsTestBody) -> Ordered:
        faults = list(check_email("/email", body.email, self.settings.current.private_domains))
        recipient = mailable_email(body.email)
        if faults or recipient is None:
            raise invalid_body(*faults)
        await self._validate(key.organizer, body.texts, body.to, body.events)
        test_id = request_id(key.organizer, self.submitter.request_identity(request, "POST /v1/news-test"))
        letter = await self._sample(key.organizer, body.texts, body.to, body.events)
        mail_id, random_bytes = test_id.replace("cmd_", "tst_"), self.submitter.random_bytes
        mail = self.notification.previews.letter(letter, recipient, mail_id, self.clock.now_ms())
        action_number = await send_test_mail(
            self.clock, self.links.signer, random_bytes, self.notification, key, recipient, mail, test_id
        )
        return action_response(Ordered(action_number), request)

    async def _sample(
        self, organizer: str, texts: Texts, to: NewsAudience, event_ids: Sequence[str]
    ) -> Letter:
        """Render the first language for a sample person of the first group that gets the news."""
        presenter = self.sender.presenter
        text = presenter.texts(texts, await presenter.load(organizer, event_ids))[0]
        sample = catalogue(language_of(text.locale), "documents")["sample"]
        reader = NewsReader("", "", text.locale, "follower")
        if to.attendees and not to.followers:
            reader = NewsReader("", sample["person"], text.locale, "attendee", sample["event"])
        elif not to.followers and to.membership_lists:
            first_list = await self.memberships.get(organizer, to.membership_lists[0])
            reader = NewsReader(
                "", sample["person"], text.locale, "member", first_list.name if first_list else ""
            )
        branding = await self.brandings.find(organizer)
        return self.notification.previews.news(text, reader, branding, self.links.file("/u/sample"))

    async def _prepare(self, key: ApiKey, body: NewsIn, message_id: str, message: Message) -> Message:
        now_ms = self.clock.now_ms()
        faults = list(validate_send_time(body.send, None, now_ms))
        if body.send and body.to == NewsAudience():
            faults.append(FieldFault("/to", "no_audience"))
        await self._validate(key.organizer, body.texts, body.to, body.events, *faults)
        message = msgspec.structs.replace(
            message, changed_ms=now_ms, audience=body.to, presented_events=body.events
        )
        return await self.sender.schedule(key, message_id, message)

    async def _validate(
        self,
        organizer: str,
        texts: Texts,
        to: NewsAudience,
        event_ids: Sequence[str],
        *other_faults: FieldFault,
    ) -> None:
        faults = [*validate_message_texts(self.notification.previews.news_faults, texts), *other_faults]
        list_ids = {membership_list.id for membership_list in await self.memberships.lists(organizer)}
        for index, list_id in enumerate(to.membership_lists):
            if list_id not in list_ids:
                faults.append(FieldFault(f"/to/membership_lists/{index}", "no_membership_list"))
        presenter = self.sender.presenter
        upcoming = {
            event.id for event in await presenter.load(organizer, event_ids) if presenter.is_upcoming(event)
        }
        for index, event_id in enumerate(event_ids):
            if event_id not in upcoming:
                faults.append(FieldFault(f"/events/{index}", "no_upcoming_event"))
        if faults:
            raise invalid_body(*faults)

    async def _news_out(self, record: Record[Message], time_zone: str) -> NewsOut:
        message, send = record.value, record.value.body.send
        due_ms = message_due_ms(send, None) if send and message.status is MessageStatus.SCHEDULED else 0
        return NewsOut(
            id=record.id,
            status=message.status.value,
            to=message.audience,
            events=message.presented_events,
            texts=message.body.texts,
            send=send,
            sends_at=format_timestamp(due_ms) if due_ms else None,
            created_at=format_timestamp(record.document.created_ms),
            changed_at=format_timestamp(message.changed_ms),
            began_at=format_timestamp(message.began_ms) if message.began_ms else None,
            ended_at=format_timestamp(message.ended_ms) if message.ended_ms else None,
            people=message.people,
            unsent=await self.editor.unsent(record),
            reason=message.reason or None,
            referral=referral_of(message),
            time_zone=time_zone,
        )

    async def _response(self, record: Record[Message], status: int = 200) -> JsonResponse[NewsView]:
        news = await self._news_out(record, await self.days.time_zone(record.document.organizer))
        news.people, deliveries = await self.editor.deliveries(record, news.unsent)
        return json_response(NewsView(news, deliveries), status, message_headers(record, NEWS_PATH, status))
