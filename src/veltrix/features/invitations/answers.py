"""Determines whether invitations were accepted or declined, and handles declining.

Accepting creates a registration, so answers are derived from the event's `GuestList`, an index of its
registrations by invitation number and by hashed e-mail address (`person`). An answer is stored only when
somebody declines without having registered.

A guest who declines can still accept, and one whose reservation expires has no answer. An invitation stays
used after a ticket transfer, because it could otherwise admit any number of people.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.codes import is_invitation_used
from veltrix.domain.commands import Actor, Cancel
from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.features.invitations.schemas import InvitationAnswer, InvitationDelivery
from veltrix.features.invitations.store import Block, Invitation, InvitationStore
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.people_search import GuestList, PeopleSearch
from veltrix.ports.queries import EventView, Filter, Queries
from veltrix.ports.system import Clock

# The statuses of the registrations from which an invitation's answer is derived.
_ANSWER_STATUSES: Final = ACTIVE | {RegistrationStatus.CANCELLED, RegistrationStatus.EXPIRED}


class OpenedInvitation(NamedTuple):
    """An invitation loaded through its link, with its event and its current answer."""

    cached_event: CachedEvent
    view: EventView
    link: str
    invitation: Invitation
    message: str
    answer: InvitationAnswer
    registrations: list[Registration]
    """The active registrations of the invited address."""
    is_used: bool
    """Whether the invitation cannot be accepted again, even if its tickets have been transferred."""

    @property
    def cancellable(self) -> Registration | None:
        """The registration that declining would cancel, if any.

        Anybody with a forwarded mail can decline, so only a free registration made with this link qualifies.
        """
        if len(self.registrations) != 1:
            return None
        (registration,) = self.registrations
        is_from_link = (
            registration.invitation == self.invitation.number
            and registration.person == self.invitation.person
        )
        if is_from_link and not registration.has_price() and not registration.is_passed_on:
            return registration
        return None


def answer_of(invitation: Invitation, guests: GuestList) -> InvitationAnswer:
    if registration_of(invitation, guests) is not None:
        return InvitationAnswer.YES
    has_cancelled = _happened_since_invited(invitation, guests.cancelled_ms)
    return InvitationAnswer.NO if invitation.declined_ms or has_cancelled else InvitationAnswer.NONE


def registration_of(invitation: Invitation, guests: GuestList) -> str | None:
    return guests.active.get(str(invitation.number)) or guests.active.get(invitation.person)


def has_expired(invitation: Invitation, guests: GuestList) -> bool:
    """Whether the invitation is unanswered because its reservation expired."""
    had_expiry = _happened_since_invited(invitation, guests.expired_ms)
    return had_expiry and answer_of(invitation, guests) is InvitationAnswer.NONE


def _happened_since_invited(invitation: Invitation, times_ms: Mapping[str, int]) -> bool:
    """Whether `times_ms` has a time since the invitation, under the invitee's address hash or its number."""
    last_ms = max(times_ms.get(invitation.person, 0), times_ms.get(str(invitation.number), 0))
    return last_ms >= invitation.invited_ms


def may_remind(invitation: Invitation, delivery: InvitationDelivery, now_ms: int) -> bool:
    """Whether an unanswered invitation may get a reminder now."""
    if delivery is InvitationDelivery.UNDELIVERABLE:
        return False
    has_reminders_left = (
        invitation.reminders < limits.INVITATION_REMINDERS_MAX and not invitation.is_suppressed
    )
    return has_reminders_left and now_ms >= invitation.reminded_ms + limits.INVITATION_REMINDER_GAP_MS


class InvitationAnswers:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        people: PeopleSearch,
        store: InvitationStore,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._signer = signer
        self._event_cache = event_cache
        self._submitter = submitter
        self._people = people
        self._store = store

    async def guest_list(self, event: str) -> GuestList:
        """Return the event's complete guest list, from which the answers of all invitations are derived."""
        while not (guests := await self._people.guest_list(event)).complete:
            pass  # each call waits briefly while the search index is loading
        return guests

    async def is_unanswered(self, event: str, invitation: Invitation, uses: Mapping[str, int]) -> bool:
        """Whether one invitation has no answer. `uses` is the result of `counters`."""
        if invitation.declined_ms or is_invitation_used(uses, invitation.number):
            return False
        answer, _ = await self._look_up(event, invitation)
        return answer is InvitationAnswer.NONE

    async def has_ordered(self, event: str, invitation: Invitation) -> bool:
        """Whether the invitee has a registration, including an application or an ended one."""
        _, registrations = await self._look_up(event, invitation)
        return bool(registrations)

    async def has_active_registration(self, event: str, invitation: Invitation) -> bool:
        """Whether the invitee has an active registration or application."""
        _, registrations = await self._look_up(event, invitation)
        return any(order.status in ACTIVE for order in registrations)

    async def counters(self, event: str) -> Mapping[str, int]:
        """Return the event's use counters, which record the invitations that have been used."""
        view = await self._queries.event(event)
        return {} if view is None else view.code_uses

    async def open(self, link: str) -> OpenedInvitation:
        """Load the invitation of a link with its answer. Raises `Problem` unknown_invitation."""
        content = self._signer.read_invitation(link)
        view = None if content is None else await self._queries.event(content.event)
        if view is None:
            raise Problem("unknown_invitation")
        invitation, message = await self._store.by_link(view.event, link)
        answer, registrations = await self._look_up(view.event.id, invitation)
        active = []
        if answer is InvitationAnswer.YES:
            active = [order for order in registrations if order.status in ACTIVE and not order.is_application]
        is_used = is_invitation_used(view.code_uses, invitation.number)
        if is_used and not any(registration.uses_invitation for registration in registrations):
            answer = InvitationAnswer.YES  # its registration has another address by now
        cached_event = await self._event_cache.find(view.event.id)
        link = self._signer.invitation(view.event.id, invitation.number, invitation.person)
        return OpenedInvitation(cached_event, view, link, invitation, message, answer, active, is_used)

    async def decline(self, request: HttpRequest, opened: OpenedInvitation) -> None:
        """Decline an invitation.

        Raises `Problem` if it has a registration that cannot be cancelled this way.
        """
        if opened.cancellable is not None:
            await self._cancel(request, opened, opened.cancellable)
        elif opened.answer is InvitationAnswer.YES:
            raise Problem(Refusal.INVITATION_USED.value)
        elif opened.answer is InvitationAnswer.NONE:
            event = opened.cached_event.event
            number = opened.invitation.number
            now_ms = self._clock.now_ms()

            def mark(block: Block) -> None:
                if (invitation := block.get(number)) is not None:
                    invitation.declined_ms = now_ms

            # No fact reports this answer, so request a review. The first request is a fallback, in case the
            # process dies between the update and the second request.
            await self._store.request_review(
                event.organizer, event.id, now_ms + limits.INVITATION_JOB_DELAY_MS
            )
            await self._store.update(event.organizer, event.id, number, mark)
            await self._store.request_review(
                event.organizer, event.id, now_ms + round(limits.INVITATION_REVIEW_DELAY_S * 1000)
            )

    async def _look_up(
        self, event: str, invitation: Invitation
    ) -> tuple[InvitationAnswer, list[Registration]]:
        """Return the invitation's answer, and the registrations with the invitee as contact or guest."""
        guests = GuestList()
        registrations = dict[str, Registration]()
        for query in (
            Filter(event, _ANSWER_STATUSES, person=invitation.person),
            Filter(event, _ANSWER_STATUSES, guest=invitation.person),
        ):
            for registration in await self._queries.registrations(
                query, after=-1, limit=limits.PAGE_MAX_ROWS
            ):
                guests.add(registration)
                if registration.tickets(with_ended=True):
                    registrations[registration.id] = registration
        return answer_of(invitation, guests), list(registrations.values())

    async def _cancel(
        self, request: HttpRequest, opened: OpenedInvitation, registration: Registration
    ) -> None:
        cached_event = opened.cached_event
        submitter = self._submitter
        key = f"{registration.id} version {registration.version} of {cached_event.event.version}"
        identity = RequestIdentity(
            "POST /i/{invitation} no", opened.link, key, is_key_generated=False, actor=Actor.REGISTRANT
        )
        envelope = submitter.envelope(
            identity, cached_event, Cancel(registration.id, declines=True), key.encode()
        )
        # Have the command refused if the registration was transferred or changed since it was read.
        envelope.holder, envelope.version = registration.holder, registration.version
        await submitter.mail_limit.check_change(envelope, cached_event.event, registration)
        gateway = submitter.gateway
        outcome = await gateway.append_and_wait(
            envelope, cached_event.partition, gateway.wait_default_s, request.trace
        )
        if not isinstance(outcome, DecidedCommand):
            raise Problem("overloaded").retry_after(1)
        if not outcome.is_accepted:
            raise submitter.refusal_problem(request, outcome)
