"""Stores the invitations to events, in encrypted blocks of 250.

An event's invitations are numbered from 1, and number 251 is the first of the second block. A link contains
the number, so resolving it takes one read, and listing 50,000 invitations takes 200. A revoked or erased
invitation leaves an empty place, so that the others keep their positions. Acceptances are not stored here:
they are registrations.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from datetime import date
from typing import Final, NamedTuple

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.ports.documents import Documents
from veltrix.ports.paging import rows_of
from veltrix.ports.system import Entropy

_BLOCK_SIZE: Final = 250  # must never change, because an invitation's number identifies its block

KIND: Final = "invitations"
_BLOCKS_PER_READ: Final = 4  # a few milliseconds of work


class Invitation(msgspec.Struct, omit_defaults=True, gc=False):
    """The invitation of one person."""

    email: str
    name: str
    locale: str
    person: str
    """The keyed hash of the e-mail address, specific to the event."""
    number: int = 0
    invited_ms: int = 0
    companions: int = 0
    """How many people the invitee may bring."""
    message: int = 0
    """The index of the invitation's text in `Block.messages`."""
    mails: tuple[int, ...] = ()
    """The sequence numbers of the tasks with which the notification service sends this invitation's mails."""
    sent_ms: int = 0
    reminders: int = 0
    reminded_ms: int = 0
    declined_ms: int = 0
    is_suppressed: bool = False
    host: str = ""
    answer_by: date | None = None
    announced: str = "none"
    """The invitee's response as last reported by webhook. `announcements` counts these webhooks."""
    announcements: int = 0
    event_version: int = 0
    """The version of the event in the invitation's first mail, or in the last mail about a change."""


class Block(msgspec.Struct):
    """Consecutively numbered invitations that are stored as one record.

    Removed invitations are None in `places`.
    """

    places: list[Invitation | None] = []
    messages: list[str] = []
    """The organizer's invitation texts, each stored once for all invitations that share it."""

    @property
    def invitations(self) -> list[Invitation]:
        return [invitation for invitation in self.places if invitation is not None]

    def get(self, number: int) -> Invitation | None:
        index = (number - 1) % _BLOCK_SIZE
        return self.places[index] if index < len(self.places) else None

    def append(self, invitations: Sequence[Invitation], message: str) -> None:
        if message not in self.messages:
            self.messages.append(message)
        for invitation in invitations:
            invitation.message = self.messages.index(message)
        self.places += invitations

    def remove(self, number: int) -> Invitation | None:
        """Remove and return an invitation.

        Its message is cleared if nobody else got it, because it may be personal.
        """
        removed = self.get(number)
        if removed is not None:
            self.places[(number - 1) % _BLOCK_SIZE] = None
            if all(other.message != removed.message for other in self.invitations):
                self.messages[removed.message] = ""
        return removed


class LinkedInvitation(NamedTuple):
    invitation: Invitation
    message: str


class Review(msgspec.Struct):
    """The stored review state of one event: which mailings to invitees were already started."""

    has_sent_cancellation: bool = False
    changed_version: int = 0
    """The event's version after the last change that invitees were notified of."""


class InvitationStore:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self._signer = signer
        self._records = RecordStore(documents, signer, entropy, KIND, Block)
        self.reviews = RecordStore(documents, signer, entropy, "invitation-review", Review)

    async def request_review(self, organizer: str, event: str, due_ms: int) -> None:
        """Have the event's invitations reviewed by this time, if it has any."""
        await self.reviews.make_due(await self.reviews.get(organizer, event), due_ms)

    async def by_link(self, event: Event, text: str) -> LinkedInvitation:
        """Resolve an invitation link.

        Raises `Problem` unknown_invitation if it is invalid or for another event.
        """
        link = self._signer.read_invitation(text)
        if link is not None and link.event == event.id:
            block = await self.block_of(event.organizer, event.id, link.number)
            invitation = None if block is None else block.get(link.number)
            if block and invitation and self._signer.verify_invitation(link, invitation.person):
                return LinkedInvitation(invitation, block.messages[invitation.message])
        raise Problem("unknown_invitation")

    async def block_of(self, organizer: str, event: str, number: int) -> Block | None:
        record = await self._records.get(organizer, _block_id(event, number))
        return None if record is None else record.value

    async def blocks(self, organizer: str, event: str) -> AsyncIterator[Block]:
        """Yield an event's blocks, last block first."""
        async for record in rows_of(self._records.pages(organizer, event=event, size=_BLOCKS_PER_READ)):
            yield record.value

    async def of_person(
        self, organizer: str, hashes: Mapping[str, str]
    ) -> AsyncIterator[tuple[str, LinkedInvitation]]:
        """Yield a person's invitations with their event ids. `hashes` has the person's hash by event id."""
        only_event = next(iter(hashes)) if len(hashes) == 1 else ""
        async for record in rows_of(self._records.pages(organizer, event=only_event, size=_BLOCKS_PER_READ)):
            event, block = record.document.event, record.value
            for invitation in block.invitations:
                if invitation.person == hashes.get(event):
                    yield event, LinkedInvitation(invitation, block.messages[invitation.message])

    async def inviting_events(self, organizer: str) -> set[str]:
        """Return the ids of the events that have invitations."""
        pages = self._records.pages(organizer, size=_BLOCKS_PER_READ)
        return {record.document.event async for record in rows_of(pages)}

    async def last_number(self, organizer: str, event: str) -> int:
        """Return the greatest number that was ever given out; 0 if nobody was invited."""
        page = await self._records.page(organizer, limit=1, event=event)
        return _first_number(page[0]) + len(page[0].value.places) - 1 if page else 0

    async def next_number(self, event: Event, count: int) -> int:
        """Return the first of `count` consecutive numbers.

        Hold the event's lock until `add` has used them.

        The numbers either fit into the last block or begin a new one, so that `add` is one atomic write.
        After number 240, ten invitations start at 241, but eleven start at 251.
        """
        last = await self.last_number(event.organizer, event.id)
        return last + 1 if count <= _room_after(last) else first_of_next_block(last)

    async def add(self, event: Event, first: int, invitations: Sequence[Invitation], message: str) -> None:
        """Store the invitations atomically, numbered from `first`."""
        for number, invitation in enumerate(invitations, first):
            invitation.number = number
        if (first - 1) % _BLOCK_SIZE:  # `first` continues an existing block
            await self.update(
                event.organizer, event.id, first, lambda block: _append_to_block(block, invitations, message)
            )
            return
        records = []
        for start in range(0, len(invitations), _BLOCK_SIZE):
            block = Block()
            number = first + start
            block.append(invitations[start : start + _BLOCK_SIZE], message)
            # The store sorts by creation time, so storing the first number as that time orders the blocks.
            records.append(
                self._records.new(
                    event.organizer, _block_id(event.id, number), block, created_ms=number, event=event.id
                )
            )
        if not all(await self._records.add(*records)):
            raise Problem("unavailable").retry_after(1)  # another writer took these numbers

    async def update(
        self, organizer: str, event: str, number: int, change: Callable[[Block], object]
    ) -> None:
        """Change the block with this invitation, if any. After a concurrent write, `change` runs again."""
        while (record := await self._records.get(organizer, _block_id(event, number))) is not None:
            change(record.value)
            if await self._records.change(record, record.value) is not None:
                return

    async def remove_block_of(self, organizer: str, event: str, number: int) -> None:
        await self._records.remove(organizer, _block_id(event, number))


def companions_allowed(event: Event, invitation: Invitation) -> int:
    """Return the invitation's number of companions, capped by the event's ticket limits."""
    spec = event.spec
    max_tickets = min(spec.tickets_per_registration, spec.tickets_per_person or spec.tickets_per_registration)
    return min(invitation.companions, max_tickets - 1)


def first_of_next_block(number: int) -> int:
    """Return the first number of the block after that of `number`: 251 for 1 to 250, and 1 for 0."""
    return number + _room_after(number) + 1


def _room_after(number: int) -> int:
    """Return how many numbers follow `number` in its block: 10 for 240, and 0 for 250 or 0."""
    return -number % _BLOCK_SIZE


def _append_to_block(block: Block, invitations: Sequence[Invitation], message: str) -> None:
    if invitations and len(block.places) != (invitations[0].number - 1) % _BLOCK_SIZE:
        raise Problem("unavailable").retry_after(1)  # another writer took these numbers
    block.append(invitations, message)


def _block_id(event: str, number: int) -> str:
    return f"{event}.{(number - 1) // _BLOCK_SIZE}"


def _first_number(record: Record[Block]) -> int:
    """Return the number of a block's first invitation, which is stored as its creation time."""
    return record.document.created_ms
