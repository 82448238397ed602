"""The API operations that list, export and revoke the invitations to an event."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.features.invitations.answers import (
    InvitationAnswers,
    answer_of,
    has_expired,
    may_remind,
    registration_of,
)
from veltrix.features.invitations.delivery import deliveries_of
from veltrix.features.invitations.removal import InvitationRemoval
from veltrix.features.invitations.schemas import (
    InvitationAnswer,
    InvitationCounts,
    InvitationDelivery,
    InvitationOut,
    InvitationPage,
)
from veltrix.features.invitations.store import Invitation, InvitationStore
from veltrix.formats.formatting.name_matching import matches_search
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.spreadsheets.csv_writer import csv_line
from veltrix.foundation.web.authentication import has_scope
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import CURSOR, INVITATIONS, LIMIT, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import StreamingResponse, attachment
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.notification.notices import Deliveries
from veltrix.ports.people_search import GuestList
from veltrix.ports.system import Clock

_ANSWERS: Final = [answer.value for answer in InvitationAnswer]
_ANSWER: Final = QueryParam("answer", "Only those with this answer.", {"type": "string", "enum": _ANSWERS})
_DELIVERIES: Final = [delivery.value for delivery in InvitationDelivery]
_DELIVERY: Final = QueryParam(
    "delivery", "Only those in this state.", {"type": "string", "enum": _DELIVERIES}
)
_SEARCH: Final = QueryParam(
    "q",
    "Only those with this text in the name or address.",
    {"type": "string", "maxLength": limits.NAME_MAX_CHARS},
)
_COLUMNS: Final = tuple(name for name in InvitationOut.__struct_fields__ if name != "url")


def matches_words(invitation: Invitation, words: str) -> bool:
    return not words or matches_search(f"{invitation.name} {invitation.email}", words)


async def count_invitations(
    store: InvitationStore,
    notices: Deliveries,
    event: Event,
    guests: GuestList,
    now_ms: int,
    visit: Callable[[Invitation, InvitationAnswer, InvitationDelivery], None] | None = None,
) -> InvitationCounts:
    """Count an event's invitations by answer, calling `visit` for each one, newest first."""
    counts = InvitationCounts()
    async for block in store.blocks(event.organizer, event.id):
        deliveries = await deliveries_of(notices, block.invitations)
        for invitation in reversed(block.invitations):
            answer = answer_of(invitation, guests)
            delivery = deliveries[invitation.number]
            if answer is InvitationAnswer.NONE:
                counts.none += 1
                counts.unsent += not (invitation.sent_ms or invitation.is_suppressed)
                counts.to_remind += may_remind(invitation, delivery, now_ms)
            elif answer is InvitationAnswer.YES:
                counts.yes += 1
            else:
                counts.no += 1
            if visit is not None:
                visit(invitation, answer, delivery)
    return counts


class InvitationListOperations:
    def __init__(
        self,
        clock: Clock,
        links: Links,
        store: InvitationStore,
        answers: InvitationAnswers,
        removal: InvitationRemoval,
        notices: Deliveries,
    ) -> None:
        self._notices = notices
        self._clock = clock
        self._links = links
        self._store = store
        self._answers = answers
        self._removal = removal

    @Operation(
        "GET",
        "/v1/events/{event}/invitations",
        "listInvitations",
        "List invitations and count their answers",
        INVITATIONS,
        "An active registration with the invited address counts as yes, even if the link was not used. An "
        "application does not count as an answer.",
        scope=Scope.READ,
        query=(_ANSWER, _DELIVERY, _SEARCH, CURSOR, LIMIT),
        returns="A page, the newest first",
        problems=("unknown_event", "bad_cursor"),
    )
    async def list_invitations(self, key: ApiKey, query: Query, event: Event) -> InvitationPage:
        limit = page_size(query)
        answer_filter = query.get("answer")
        words = query.get("q", "")
        for name, values in (("answer", _ANSWERS), ("delivery", _DELIVERIES)):
            if query.get(name) not in (None, *values):
                raise invalid_query(name, "wrong_value", expected=", ".join(values))
        guests = await self._guest_list(event)
        deliveries = dict.fromkeys(_DELIVERIES, 0)
        before = parse_cursor(query, "invitations", event.id, int)
        page = list[InvitationOut]()

        # Collects one item beyond the limit, to detect whether another page follows.
        def collect(invitation: Invitation, answer: InvitationAnswer, delivery: InvitationDelivery) -> None:
            deliveries[delivery] += 1
            if (
                len(page) <= limit
                and answer_filter in (None, answer)
                and query.get("delivery") in (None, delivery)
                and (before is None or invitation.number < before)
                and matches_words(invitation, words)
            ):
                page.append(_invitation_out(invitation, guests, delivery))
                if has_scope(key, Scope.WRITE):
                    page[-1].url = self._links.invitation_page(event.id, invitation.number, invitation.person)

        counts = await count_invitations(
            self._store, self._notices, event, guests, self._clock.now_ms(), collect
        )
        items = page[:limit]
        next_cursor = encode_cursor("invitations", event.id, items[-1].number) if len(page) > limit else None
        return InvitationPage(items, next_cursor, counts, deliveries)

    @Operation(
        "GET",
        "/v1/events/{event}/invitation-export",
        "exportInvitations",
        "Export invitations",
        INVITATIONS,
        scope=Scope.READ,
        answers={200: BodySchema(None, "text/csv", "A row for each invitation, the newest first")},
        problems=("unknown_event",),
    )
    async def export(self, event: Event) -> StreamingResponse:
        guests = await self._guest_list(event)

        async def chunks() -> AsyncGenerator[bytes, None]:
            yield csv_line(_COLUMNS).encode("utf-8-sig")
            async for block in self._store.blocks(event.organizer, event.id):
                deliveries = await deliveries_of(self._notices, block.invitations)
                rows = (
                    _invitation_out(invitation, guests, deliveries[invitation.number])
                    for invitation in reversed(block.invitations)
                )
                yield "".join(csv_line(getattr(row, name) for name in _COLUMNS) for row in rows).encode()

        return StreamingResponse(
            chunks, b"text/csv; charset=utf-8", [attachment(f"{event.spec.slug}-invitations.csv")]
        )

    @Operation(
        "DELETE",
        "/v1/events/{event}/invitations/{invitee}",
        "revokeInvitation",
        "Revoke an invitation",
        INVITATIONS,
        "Its link stops working, and nobody is notified. A registration that was made with it stays.",
        scope=Scope.WRITE,
        problems=("unknown_event", "unknown_invitation"),
    )
    async def revoke(self, invitee_id: str, event: Event) -> None:
        number = invitee_id
        is_number = (
            number.isascii()
            and number.isdecimal()
            and len(number) <= len(str(limits.INVITATIONS_PER_EVENT_MAX))
        )
        if not (is_number and await self._removal.remove(event, int(number))):
            raise Problem("unknown_invitation")

    async def _guest_list(self, event: Event) -> GuestList:
        """Load the guest list, or return an empty one if the event has no invitations."""
        has_invitations = await self._store.last_number(event.organizer, event.id)
        return await self._answers.guest_list(event.id) if has_invitations else GuestList()


def _invitation_out(invitation: Invitation, guests: GuestList, delivery: InvitationDelivery) -> InvitationOut:
    return InvitationOut(
        invitation.number,
        invitation.name,
        invitation.email,
        answer_of(invitation, guests),
        registration_of(invitation, guests),
        invitation.companions,
        format_timestamp(invitation.invited_ms),
        format_timestamp(invitation.sent_ms) if invitation.sent_ms else None,
        invitation.reminders,
        has_expired(invitation, guests),
        delivery,
    )
