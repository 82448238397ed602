"""Selects the people to invite from pasted addresses and from opted-in attendees of earlier events.

Addresses that are invalid, repeated, unsubscribed, already invited or already registered are skipped.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.languages import tag_of
from veltrix.domain.mail.spec import INVITATIONS, MESSAGES, NEWS
from veltrix.features.invitations.address_lists import read_people
from veltrix.features.invitations.answers import InvitationAnswers
from veltrix.features.invitations.schemas import InvitationsIn, Invitee, LeftOut, LeftOutReason
from veltrix.features.invitations.store import Invitation, InvitationStore
from veltrix.features.messaging.past_attendees import PastAttendees
from veltrix.features.messaging.suppressions import suppressed_categories
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.formats.formatting.email_addresses import (
    InvalidAddress,
    accepted_email,
    cleaned_email,
    mailbox_of,
)
from veltrix.formats.formatting.email_typos import suggest_email_correction
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.ports.access import ApiKey
from veltrix.ports.registration import NotificationPorts

_PASTED_BATCH_SIZE: Final = 100  # a few milliseconds of work


class _Candidate(NamedTuple):
    """A possible invitee, who is skipped if they have unsubscribed from any of the mail `categories`."""

    name: str
    address: str
    locale: str
    categories: tuple[str, ...] = (INVITATIONS,)
    is_doubtful: bool = False
    skip_reason: LeftOutReason | None = None


@dataclass(slots=True)
class Recipients:
    """The invitations to create, and the skipped addresses grouped by reason."""

    invitations: list[Invitation] = field(default_factory=list)
    skipped: dict[LeftOutReason, LeftOut] = field(default_factory=dict)
    doubtful: list[Invitee] = field(default_factory=list)
    """The invitees whose name is uncertain or whose address may have a typo."""
    unambiguous: list[Invitee] = field(default_factory=list)
    """The invitees who need no check by the organizer."""

    def invite(self, invitation: Invitation, *, is_name_doubtful: bool) -> None:
        self.invitations.append(invitation)
        suggestion = suggest_email_correction(invitation.email)
        invitee = Invitee(invitation.name, invitation.email, is_name_doubtful or UNSET, suggestion or UNSET)
        (self.doubtful if is_name_doubtful or suggestion else self.unambiguous).append(invitee)

    def skip(self, reason: LeftOutReason, address: str) -> None:
        group = self.skipped.setdefault(reason, LeftOut(reason, 0, []))
        group.count += 1
        if len(group.examples) < limits.INVITATIONS_AT_ONCE_MAX:
            group.examples.append(sanitize_line(address[: limits.EMAIL_MAX_CHARS]).strip("<>"))


class RecipientSelector:
    def __init__(
        self,
        settings: LiveSettings,
        signer: Signer,
        store: InvitationStore,
        answers: InvitationAnswers,
        notification: NotificationPorts,
        past_attendees: PastAttendees,
    ) -> None:
        self._settings = settings
        self._hashes = AddressHashes.from_secret(signer.secret)
        self._store = store
        self._answers = answers
        self._notification = notification
        self._past_attendees = past_attendees

    async def select(self, key: ApiKey, cached_event: CachedEvent, body: InvitationsIn) -> Recipients:
        """Select the people to invite and list the skipped ones. Raises `Problem` invalid_body."""
        event = cached_event.event
        recipients = Recipients()
        registered = (await self._answers.guest_list(event.id)).active
        # Why a further candidate with this mailbox is skipped: it was invited before, or is already listed.
        skip_reasons: dict[str, LeftOutReason] = {}
        async for block in self._store.blocks(event.organizer, event.id):
            skip_reasons |= {
                mailbox_of(invitation.email): LeftOutReason.INVITED for invitation in block.invitations
            }
        async for candidates in self._candidates(key, cached_event, body):
            valid = [
                (candidate, email)
                for candidate in candidates
                if (email := self._email(candidate, recipients))
            ]
            # Unsubscribed and blocked addresses are stored as hashes.
            hashes = [self._hashes.of(event.organizer, email) for _, email in valid]
            suppressed = await suppressed_categories(self._notification, event.organizer, hashes)
            for (candidate, email), categories in zip(valid, suppressed, strict=True):
                person = cached_event.hashes.person(email)
                reason = skip_reasons.get(mailbox_of(email))
                if reason is None and person in registered:
                    reason = LeftOutReason.REGISTERED
                elif reason is None and not categories.isdisjoint(candidate.categories):
                    reason = LeftOutReason.SUPPRESSED
                skip_reasons.setdefault(mailbox_of(email), LeftOutReason.REPEATED)
                typed = cleaned_email(candidate.address)
                if reason is None:
                    invitation = Invitation(typed, candidate.name, candidate.locale, person)
                    recipients.invite(invitation, is_name_doubtful=candidate.is_doubtful)
                else:
                    recipients.skip(reason, typed)
            if len(recipients.invitations) > limits.INVITATIONS_AT_ONCE_MAX:
                fault_params = {"most": limits.INVITATIONS_AT_ONCE_MAX}
                raise invalid_body(FieldFault("/addresses", "too_many_invitees", fault_params))
        return recipients

    def _email(self, candidate: _Candidate, recipients: Recipients) -> str:
        """Return the candidate's canonical address, or record the candidate as skipped and return ""."""
        if candidate.skip_reason is not None:
            recipients.skip(candidate.skip_reason, candidate.address)
            return ""
        try:
            return accepted_email(candidate.address, self._settings.current.private_domains)
        except InvalidAddress:
            recipients.skip(LeftOutReason.INVALID, candidate.address)
            return ""

    async def _candidates(
        self, key: ApiKey, cached_event: CachedEvent, body: InvitationsIn
    ) -> AsyncIterator[list[_Candidate]]:
        """Yield the candidates in batches, letting other requests run in between."""
        locale = tag_of(body.locale or cached_event.event.spec.title.default)
        if locale is None:
            raise invalid_body(FieldFault("/locale", "no_locale"))
        past_events = await self._past_attendees.load_events(key, cached_event.event, body.earlier)
        pasted = read_people(body.addresses)
        while people := list(islice(pasted, _PASTED_BATCH_SIZE)):
            yield [
                _Candidate(name, address, locale, is_doubtful=is_doubtful, skip_reason=skip_reason)
                for name, address, is_doubtful, skip_reason in people
            ]
            await asyncio.sleep(0)
        # Past attendees opted in to news, but may have unsubscribed since.
        categories = (INVITATIONS, MESSAGES, NEWS)
        for index, past_event in enumerate(past_events):
            ids = await self._past_attendees.opted_in_ids(past_event)
            for start in range(0, len(ids), limits.PAST_ATTENDEES_BATCH_SIZE):
                id_batch = ids[start : start + limits.PAST_ATTENDEES_BATCH_SIZE]
                contacts = await self._past_attendees.recipients(cached_event, past_events, index, id_batch)
                yield [
                    _Candidate(contact.name, contact.email, contact.locale, categories)
                    for contact in contacts
                ]
