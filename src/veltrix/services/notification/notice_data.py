"""Loads, in batches, the data needed to render notices, and suppresses notices that are outdated.

A notice is a queued message, such as "remind Ada to pay". It holds only ids, including that of the fact that
caused it. When it is due, `NoticeDataLoader.load` reads the fact, the registration and the event. The
`_why_*` functions then return a reason not to send it, say because Ada has paid meanwhile, or an empty
string. Finally, her name and address are decrypted.

Such personal data is an encrypted payload with its own key, which is destroyed to erase the person.
`registration.payload` is the payload of the contact, who registered, and `registration.person` a hash of
their address. A ticket has its own `payload` if its attendee has their own address.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Buyer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import ADDRESS_CORRECTED, Fact, FactKind, NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.domain.mail.kinds import NoticeKind, spec_of
from veltrix.domain.mail.spec import Source
from veltrix.domain.money.bookings import awaits_payment, is_incomplete
from veltrix.domain.money.orders import BuyerContact, buyer_in, order_of, orders_of_person
from veltrix.domain.notices import (
    buyer_notices,
    day_of,
    expires_ms,
    has_days_to_pay,
    is_combinable,
    is_receipt,
    is_waitlist_offer,
    is_waitlisted_by_draw,
)
from veltrix.domain.orders.registration import (
    ACTIVE,
    EncryptedPayload,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.rescheduling import rescheduled_order
from veltrix.domain.statement import holder_statement, statement_of
from veltrix.formats.encoding.encryption import DecryptionError, Person, decrypt_payload
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.ports.notification.notices import (
    BOOKED_TOGETHER,
    NOTHING_TO_PAY,
    ClaimedNotice,
    Notice,
    NoticeStatus,
)
from veltrix.ports.notification.withheld_mails import WithheldMails
from veltrix.ports.presentation import NO_HOLDER, NO_PRESENTATION, HolderDetails, Presentation, Presentations
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.services.notification.caches import NoticeEvents, RecentFacts
from veltrix.services.notification.offer_limit import OfferLimit
from veltrix.services.notification.previous_holders import find_previous_holder
from veltrix.services.notification.sender import NoMessage

_REMINDER_GAP_MS: Final = 30 * 60_000  # a late reminder is dropped if the next one is due within this time

_SCHEDULE_KINDS = (
    NoticeKind.EVENT_CHANGED,
    NoticeKind.DAY_MOVED,
    NoticeKind.SLOT_MOVED,
    NoticeKind.DRAW_MOVED,
)
"""Announcements of a new time or place, which are of no use to somebody who has left meanwhile."""
_KINDS = frozenset(NoticeKind)
_NEW_REGISTRATION_FACTS = frozenset(
    {
        FactKind.REGISTRATION_CONFIRMED,
        FactKind.REGISTRATION_HELD,
        FactKind.REGISTRATION_WAITLISTED,
        FactKind.REGISTRATION_APPLIED,
    }
)
_ADDRESS_CHANGED: Final = "their address has changed since"
_VERSION_AFTER_FIRST_CHANGE = 2  # a registration starts at version 1, and each change adds 1
_BOOKING_NOTICE_KINDS = frozenset({NoticeKind.CONFIRMED, NoticeKind.EXPIRED, NoticeKind.PAYMENT_RECORDED})


@dataclass(slots=True)
class NoticeData:
    """Everything that is needed to write a message to a person."""

    notice: Notice
    seq: int
    fact: Fact
    registration: Registration
    """The version of the registration that concerns this recipient."""
    payload: EncryptedPayload
    event: Event
    person: Person
    """The recipient: the decrypted `payload`."""
    names: dict[str, str] = field(default_factory=dict)
    """The names of other people whom the message mentions, by key id."""
    giver_key_id: str = ""
    """The key id of the person who registered the recipient or transferred the ticket to them."""
    earlier_registration: Registration | None = None
    """An earlier registration of the same contact for the same event."""
    previous_holder: BuyerContact | None = None
    """Set if the recipient gave the tickets away, and only their payments and invoices remain."""
    rebooked_buyer: BuyerContact | None = None
    """Set if the recipient's order has moved to another occurrence of the series."""
    pass_is_gone: bool = False
    """Whether the recipient no longer has the multi-visit pass that they booked with."""
    skipped_ticket_numbers: int = 0
    """How many ticket numbers were skipped by restores from backup."""
    presentation: Presentation = NO_PRESENTATION

    @property
    def is_for_attendee(self) -> bool:
        """Whether the recipient has a single ticket in somebody else's registration."""
        return self.previous_holder is None and self.payload is not self.registration.payload

    def holder_details(self) -> HolderDetails:
        if self.previous_holder is not None:
            return NO_HOLDER
        ticket_numbers = (
            own_tickets(self.registration, self.payload.key_id, self.notice.recipient)
            if self.is_for_attendee
            else None
        )
        return self.presentation.for_holder(
            self.event, self.registration, ticket_numbers, (self.person.locale,)
        )


def own_tickets(registration: Registration, key_id: str, recipient: str | None) -> list[int]:
    """Return the numbers of an attendee's tickets in somebody else's registration."""
    return [
        ticket.number
        for ticket in registration.guests()
        if ticket.person == recipient or (ticket.payload and ticket.payload.key_id == key_id)
    ]


@dataclass(slots=True)
class _EncryptedNoticeData:
    """The data of a notice before decryption; see `NoticeData`."""

    numbered_fact: NumberedFact
    registration: Registration
    payload: EncryptedPayload
    event: Event
    mentioned_payloads: Sequence[EncryptedPayload] = ()
    """The payloads of other people whom the message names."""
    giver_key_id: str = ""
    former_contact_key_id: str = ""
    """The key id of the contact before a ticket transfer, if that differs from `giver_key_id`."""
    previous_holder: BuyerContact | None = None
    rebooked_buyer: BuyerContact | None = None
    reencrypted_payloads: Mapping[str, EncryptedPayload] = field(default_factory=dict)
    """Re-encrypted payloads, by the id of the destroyed key that they replace."""

    def decrypt(self, payload: EncryptedPayload, event: str, keys: Mapping[str, bytes]) -> Person | None:
        payload = self.reencrypted_payloads.get(payload.key_id, payload)
        return decrypt_payload(payload, event, keys.get(payload.key_id))


@dataclass(slots=True)
class NoticeDataLoader:
    """Loads `NoticeData` for batches of notices with as few reads as possible."""

    queries: Queries
    vault: Vault
    events: NoticeEvents
    recent: RecentFacts
    withheld: WithheldMails | None = None
    presentations: Presentations | None = None
    _offers: OfferLimit = field(default_factory=OfferLimit)

    async def load(self, claimed: Sequence[ClaimedNotice]) -> list[NoticeData | NoMessage]:
        """Return the data for each notice, or a `NoMessage` that says why it cannot be sent.

        A problem with one notice does not delay the others. Storage errors propagate.
        """
        facts = await self.facts([item.notice for item in claimed])
        encrypted = [await self._load_encrypted(item.notice, facts) for item in claimed]
        await self._drop_withheld([item.notice for item in claimed], encrypted)
        key_ids = {item.payload.key_id for item in encrypted if isinstance(item, _EncryptedNoticeData)}
        for item in encrypted:
            if isinstance(item, _EncryptedNoticeData) and item.mentioned_payloads:
                key_ids.update(other.key_id for other in item.mentioned_payloads)
        keys = await self.vault.keys(list(key_ids)) if key_ids else {}
        if len(keys) < len(key_ids):
            encrypted = [
                await self._find_reencrypted_payloads(item.notice, data, keys)
                if isinstance(data, _EncryptedNoticeData)
                else data
                for item, data in zip(claimed, encrypted, strict=True)
            ]
        loaded = [
            _decrypt_notice_data(item.notice, data, keys) if isinstance(data, _EncryptedNoticeData) else data
            for item, data in zip(claimed, encrypted, strict=True)
        ]
        # `person.combined` is the hash of the recipient's mailbox if that was over its mail limit.
        for index, data in enumerate(loaded):
            if isinstance(data, NoticeData) and data.person.combined and await self._is_combined(data):
                loaded[index] = NoMessage(NoticeStatus.SUPPRESSED, "a combined mail leads to their tickets")
        messages = [data for data in loaded if isinstance(data, NoticeData)]
        await self._add_earlier_registrations(messages)
        for message in messages:
            if self.presentations is not None:
                message.presentation = await self.presentations.find(message.event)
            message.skipped_ticket_numbers = self.events.skipped_ticket_numbers(message.event.id)
            if message.registration.visit is not UNSET:
                message.pass_is_gone = await self._is_pass_gone(
                    message.registration.visit.pass_id, message.person
                )
        return loaded

    async def _drop_withheld(
        self, notices: Sequence[Notice], loaded: list[_EncryptedNoticeData | NoMessage]
    ) -> None:
        """Suppress, in `loaded`, the confirmations of changes that exceeded a recipient's daily limit."""
        if self.withheld is None:
            return
        by_organizer: dict[str, dict[int, str]] = {}
        for index, (notice, data) in enumerate(zip(notices, loaded, strict=True)):
            if isinstance(data, _EncryptedNoticeData) and is_receipt(notice.kind, data.numbered_fact.fact):
                by_organizer.setdefault(notice.organizer, {})[index] = data.numbered_fact.command
        for organizer, commands in by_organizer.items():
            recipients = await self.withheld.recipients(organizer, sorted(set(commands.values())))
            for index, command in commands.items():
                if notices[index].recipient in recipients.get(command, ()):
                    loaded[index] = NoMessage(NoticeStatus.SUPPRESSED, "they had enough such mails today")

    async def _is_combined(self, data: NoticeData) -> bool:
        """Return whether a combined mail replaces this notice because the mailbox is over its mail limit."""
        notice = data.notice
        person = data.person
        now_ms = self.events.clock.now_ms()
        if is_waitlist_offer(data.fact):
            is_exempt = self._offers.admit(notice.organizer, person.combined, notice.id, now_ms)
        else:
            is_rebooked = bool(person.instead_of)
            is_exempt = not is_combinable(notice.kind, data.fact, data.registration, is_rebooked=is_rebooked)
        if is_exempt or self.withheld is None:
            return False
        return await self.withheld.is_combined(notice.organizer, person.email, person.combined, now_ms)

    async def _is_pass_gone(self, pass_id: str, recipient: Person) -> bool:
        """Whether the pass that paid for the ticket is no longer confirmed, or belongs to somebody else."""
        visit_pass = await self.queries.registration(pass_id)
        if visit_pass is None:
            return False
        if visit_pass.status is not RegistrationStatus.CONFIRMED:
            return True
        keys = await self.vault.keys([visit_pass.payload.key_id])
        try:
            holder = decrypt_payload(
                visit_pass.payload, visit_pass.event, keys.get(visit_pass.payload.key_id)
            )
        except DecryptionError:  # send the mail anyway, without the sentence about the pass
            return True
        return holder is None or not same_email(holder.email, recipient.email)

    async def _add_earlier_registrations(self, loaded: Sequence[NoticeData]) -> None:
        """Set `earlier_registration` for contacts who had registered before.

        The lookup happens at sending time, because during planning it would compete with incoming
        registrations.
        """
        first_mails = [
            data
            for data in loaded
            if is_first_mail(data.fact)
            and data.payload is data.registration.payload
            and data.registration.tickets()
        ]
        if not first_mails:
            return
        earlier_ids = await self.queries.earlier([data.registration for data in first_mails])
        for data in first_mails:
            earlier = earlier_ids.get(data.registration.id)
            registration = None if earlier is None else await self.queries.registration(earlier)
            # Mention the earlier order only if the contact still has a ticket in it, so that the mail does
            # not prompt them to cancel their guests' tickets.
            if registration is not None and any(ticket.payload is None for ticket in registration.tickets()):
                data.earlier_registration = registration

    async def _find_reencrypted_payloads(
        self, notice: Notice, data: _EncryptedNoticeData, keys: dict[str, bytes]
    ) -> _EncryptedNoticeData:
        """Find the present payloads of people whose keys were replaced, because answers were deleted or
        another person in their data was erased. Adds the new keys to `keys`."""
        lost = [payload for payload in (data.payload, *data.mentioned_payloads) if payload.key_id not in keys]
        current_registration = await self.queries.registration(notice.registration) if lost else None
        if current_registration is None:
            return data
        successors = {
            payload.key_id: _reencrypted_payload(payload, data, current_registration) or payload
            for payload in lost
        }
        keys |= await self.vault.keys([payload.key_id for payload in successors.values()])
        return replace(data, reencrypted_payloads=successors)

    async def facts(self, notices: Sequence[Notice]) -> dict[str, NumberedFact]:
        """Return the notices' facts by notice id, omitting facts that cannot be read."""
        facts: dict[str, NumberedFact] = {}
        missing: list[Notice] = []
        for notice in notices:
            cached = self.recent.take(notice.id)
            if cached is None:
                missing.append(notice)
            else:
                facts[notice.id] = cached
        positions = {notice.id: (notice.fact_partition, notice.seq) for notice in missing}
        by_position = await self._read_facts(
            {(partition, seq) for partition, seq in positions.values() if partition is not None}
        )
        for notice in missing:
            partition, seq = positions[notice.id]
            numbered = None if partition is None else by_position.get((partition, seq))
            if numbered is not None:
                facts[notice.id] = numbered
        return facts

    async def _read_facts(self, positions: set[tuple[int, int]]) -> dict[tuple[int, int], NumberedFact]:
        """Facts by partition and sequence number. One read covers many, because they are close together."""
        facts: dict[tuple[int, int], NumberedFact] = {}
        ordered = sorted(positions)
        while ordered:
            partition, first_seq = ordered[0]
            span = [
                position
                for position in ordered
                if position[0] == partition and position[1] < first_seq + limits.NOTICE_CLAIM_MAX
            ]
            last_seq = span[-1][1]
            for numbered in await self.queries.facts(partition, first_seq - 1, last_seq - first_seq + 1):
                facts[partition, numbered.seq] = numbered
            ordered = ordered[len(span) :]
        return facts

    async def _load_encrypted(
        self, notice: Notice, facts: dict[str, NumberedFact]
    ) -> _EncryptedNoticeData | NoMessage:
        numbered = facts.get(notice.id)
        if spec_of(notice.kind).source is Source.ADMIN_ACTION:
            numbered = await self._stand_in_fact(notice)
        if numbered is None:
            return _retry_later(f"fact {notice.partition}/{notice.seq} cannot be read")
        if notice.kind not in _KINDS:
            return NoMessage(NoticeStatus.DEAD, "there is no text for this kind of notice")
        kind = NoticeKind(notice.kind)
        if buyers := _possible_buyers(notice, numbered.fact):
            return await self._for_previous_holder(notice, numbered, buyers)
        if kind is NoticeKind.TRANSFERRED_EVENT_CANCELLED:
            return await self._for_payer_of_cancelled_event(notice, numbered)
        is_late = notice.is_delayed_request or is_waitlisted_by_draw(numbered.fact)
        if kind.spec.source is not Source.FACT or is_late or numbered.fact.registration is None:
            registration = await self.queries.registration(notice.registration)
        else:
            registration = registration_for(numbered.fact, kind)
        if registration is None:
            return _retry_later(f"registration {notice.registration} cannot be read")
        payload = payload_for(registration, notice.key_id)
        if payload is None:  # it may have been encrypted again since, by the same person
            payload = _payload_of(registration, notice.recipient)
        if payload is None:
            return NoMessage(NoticeStatus.SUPPRESSED, "it was passed on since; the new holder was told")
        event = await self.events.get(notice.event)
        if event is None:
            return _retry_later(f"event {notice.event} cannot be read")
        # If another process planned the notice, the cache may be behind its fact.
        event = max(event, numbered.fact.event_after or event, key=lambda known: known.version)
        if outdated := _why_not_sent(notice, numbered, registration, event, self.events.clock.now_ms()):
            return NoMessage(NoticeStatus.SUPPRESSED, outdated)
        return await self._with_related(_EncryptedNoticeData(numbered, registration, payload, event), kind)

    async def _with_related(self, data: _EncryptedNoticeData, kind: NoticeKind) -> _EncryptedNoticeData:
        """Add the order that the recipient's link leads to, and the other people whom the message names."""
        registration = data.registration
        if kind is NoticeKind.HANDED_OVER and data.payload is registration.payload:
            after = data.numbered_fact.fact.registration
            if after is not None and after.account and (contact := buyer_in(after, order_of(registration))):
                data.previous_holder = contact
        elif kind is NoticeKind.RECEIVED or registration.guests(with_ended=True):
            await self._add_mentioned_payloads(data, kind)
        if kind is NoticeKind.INVOICE:
            data.rebooked_buyer = await self._rebooked_buyer(registration)
        return data

    async def _rebooked_buyer(self, registration: Registration) -> BuyerContact | None:
        """Follow the order's rebookings, and return its buyer in the last one; None if not rebooked."""
        order = order_of(registration)
        contact = None
        for _ in range(limits.TRANSFERS_FOLLOWED_MAX):
            handover = registration.account and registration.account.rebooked
            following = await self.queries.registration(handover.to) if handover else None
            if following is None or (buyer := buyer_in(following, order)) is None:
                break
            registration, contact = following, buyer
        return contact

    async def _for_payer_of_cancelled_event(
        self, notice: Notice, numbered: NumberedFact
    ) -> _EncryptedNoticeData | NoMessage:
        registration = await self.queries.registration(notice.registration)
        event = await self.events.get(numbered.fact.event)
        if registration is None or event is None:
            return _retry_later(f"registration {notice.registration} or its event cannot be read")
        contact = buyer_in(registration, next(orders_of_person(registration, notice.recipient), ""))
        if contact is None:
            return NoMessage(NoticeStatus.SUPPRESSED, _ADDRESS_CHANGED)
        return _EncryptedNoticeData(numbered, registration, contact.payload, event, previous_holder=contact)

    async def _for_previous_holder(
        self, notice: Notice, numbered: NumberedFact, buyers: Sequence[Buyer]
    ) -> _EncryptedNoticeData | NoMessage:
        fact = numbered.fact
        assert fact.registration is not None, "a fact with previous holders has a registration"
        event = await self.events.get(fact.event)
        if event is None:
            return _retry_later(f"event {fact.event} cannot be read")
        for buyer in buyers:
            contact = await find_previous_holder(self.queries, fact, buyer)
            if contact is not None and contact.person == notice.recipient:
                return _EncryptedNoticeData(
                    numbered, fact.registration, contact.payload, event, previous_holder=contact
                )
        return NoMessage(NoticeStatus.SUPPRESSED, _ADDRESS_CHANGED)

    async def _stand_in_fact(self, notice: Notice) -> NumberedFact | None:
        """Return a stand-in fact for a notice that has none.

        It has the latest sequence number, so that calendars treat its entry as new.
        """
        partition = partition_of(notice.registration)
        head = await self.queries.head(partition)
        if head is None:
            return None
        fact = Fact(FactKind.REGISTRATION_CHANGED, notice.event, notice.organizer)
        return NumberedFact(
            partition, head.next_seq - 1, head.next_offset - 1, "", head.log_time_ms, notice.trace, fact
        )

    async def _add_mentioned_payloads(self, data: _EncryptedNoticeData, kind: NoticeKind) -> None:
        """Find the payloads of others whom the message names."""
        registration, numbered = data.registration, data.numbered_fact
        giver: EncryptedPayload | None = None
        contact: EncryptedPayload | None = None
        if data.payload is not registration.payload:
            giver = registration.payload
        else:
            data.mentioned_payloads = [
                ticket.payload
                for ticket in registration.guests(with_ended=True)
                if ticket.payload is not None and is_named_by_contact(ticket)
            ]
            if kind is NoticeKind.RECEIVED:
                giver, contact = await self._former_holders(numbered)
        if giver is not None:
            data.mentioned_payloads = [*data.mentioned_payloads, giver]
            data.giver_key_id = giver.key_id
        if contact is not None and contact is not giver:
            data.mentioned_payloads = [*data.mentioned_payloads, contact]
            data.former_contact_key_id = contact.key_id

    async def _former_holders(
        self, numbered: NumberedFact
    ) -> tuple[EncryptedPayload | None, EncryptedPayload | None]:
        """Return the payloads of the holder and of the contact before a transfer.

        Either may have made the transfer.
        """
        fact = numbered.fact
        if fact.kind is FactKind.REGISTRATION_RECEIVED:  # it follows the fact about the giver
            # Read the preceding fact, which is the first one after `seq - 2`.
            facts = await self.queries.facts(numbered.partition, after_seq=numbered.seq - 2, limit=1)
            if not facts or facts[0].seq != numbered.seq - 1:
                return None, None
            fact = facts[0].fact
        before = fact.previous
        if before is None:
            return None, None
        holder_payload = next(
            (
                ticket.payload
                for ticket in before.guests(with_ended=True)
                if ticket.number == fact.ticket_number
            ),
            None,
        )
        return holder_payload or before.payload, before.payload


def _possible_buyers(notice: Notice, fact: Fact) -> list[Buyer]:
    """Return the previous holders who may be the notice's recipient; none if it is for a current holder."""
    buyers = [
        buyer
        for kind, buyer in buyer_notices(fact)
        if kind == notice.kind and buyer.registration == notice.registration
    ]
    if buyers and fact.registration and payload_for(fact.registration, notice.key_id):
        return []  # the notice's encryption key belongs to a current holder
    return buyers


def is_named_by_contact(ticket: Ticket) -> bool:
    """Return whether the contact registered this ticket's current holder, and so may see the name."""
    return ticket.person is not UNSET and not ticket.is_transferred


def is_first_mail(fact: Fact) -> bool:
    """Whether a fact may cause the first mail about a registration, which mentions earlier ones.

    People who pay online at once get no mail before the confirmation.
    """
    registration = fact.registration
    if fact.kind not in _NEW_REGISTRATION_FACTS or registration is None:
        return False
    is_paid_online = registration.payment is not UNSET and registration.payment.method is PaymentMethod.ONLINE
    return registration.version == 1 or (is_paid_online and registration.booking is UNSET)


def registration_for(fact: Fact, kind: NoticeKind) -> Registration | None:
    """Return the registration version that a notice shows. A former holder sees the state before the fact."""
    recipient_lost_ticket = kind in (NoticeKind.HANDED_OVER, NoticeKind.TICKET_WITHDRAWN)
    if kind is NoticeKind.ENTRY_READDRESSED or (
        recipient_lost_ticket and fact.kind is FactKind.REGISTRATION_TRANSFERRED
    ):
        return fact.previous
    return fact.registration


def payload_for(registration: Registration, key_id: str) -> EncryptedPayload | None:
    """Return the payload of the registration, or of one of its tickets, that is encrypted under this key."""
    if registration.payload.key_id == key_id:
        return registration.payload
    return next(
        (
            ticket.payload
            for ticket in registration.guests(with_ended=True)
            if ticket.payload and ticket.payload.key_id == key_id
        ),
        None,
    )


def _payload_of(registration: Registration, person: str) -> EncryptedPayload | None:
    """The present encrypted payload of a person, as contact or as attendee."""
    if registration.person == person:
        return registration.payload
    return next((ticket.payload for ticket in registration.guests() if ticket.person == person), None)


def _reencrypted_payload(
    payload: EncryptedPayload, data: _EncryptedNoticeData, current_registration: Registration
) -> EncryptedPayload | None:
    """Return the payload in the current registration that belongs to the same person as `payload`.

    An attendee is recognized by ticket number and address hash or, lacking the hash, by an unchanged transfer
    counter (`holder`). A contact may have become a former holder since.
    """
    if original_ticket := next(
        (ticket for ticket in data.registration.guests(with_ended=True) if ticket.payload is payload), None
    ):
        holder_identity = original_ticket.number, original_ticket.person or original_ticket.holder
        return next(
            (
                ticket.payload
                for ticket in current_registration.guests(with_ended=True)
                if (ticket.number, ticket.person or ticket.holder) == holder_identity
            ),
            None,
        )
    owner = data.previous_holder or data.registration
    if payload not in (data.payload, owner.payload):
        return None
    payloads = {former.person: former.payload for former in current_registration.former_holders or ()}
    return (
        current_registration.payload
        if current_registration.person == owner.person
        else payloads.get(owner.person)
    )


def _decrypt_notice_data(
    notice: Notice, data: _EncryptedNoticeData, keys: dict[str, bytes]
) -> NoticeData | NoMessage:
    try:
        person = data.decrypt(data.payload, notice.event, keys)
    except DecryptionError as error:
        return NoMessage(NoticeStatus.DEAD, str(error))
    if person is None:
        return NoMessage(NoticeStatus.SUPPRESSED, "the person was erased")
    numbered = data.numbered_fact
    registration = numbered.fact.registration
    # `listed` means that one mail about all booked dates replaces this mail.
    if person.listed and (notice.kind == NoticeKind.CONFIRMED or _is_new_link(notice.kind, numbered.fact)):
        return NoMessage(NoticeStatus.SUPPRESSED, BOOKED_TOGETHER)
    if (
        person.quiet
        and registration is not None
        and _is_suppressed_for_quiet_person(notice.kind, registration)
    ):
        return NoMessage(NoticeStatus.SUPPRESSED, "the organizer registered them without a mail")
    result = NoticeData(
        notice, numbered.seq, numbered.fact, data.registration, data.payload, data.event, person
    )
    if notice.kind == NoticeKind.EVENT_CHANGED:  # the mail may be faster than the job that updates orders
        result.registration = rescheduled_order(data.event, data.registration)
    result.previous_holder, result.rebooked_buyer = data.previous_holder, data.rebooked_buyer
    if data.mentioned_payloads:
        result.names = dict(_names(data, notice.event, keys))
        # `of_contact` means that the former contact made the transfer, and not the ticket's attendee.
        result.giver_key_id = (
            data.former_contact_key_id
            if data.former_contact_key_id and person.of_contact
            else data.giver_key_id
        )
    return result


def _is_new_link(kind: str, fact: Fact) -> bool:
    """Return whether the notice only resends the link to a held order after an address correction."""
    return kind == NoticeKind.HELD and fact.reason == ADDRESS_CORRECTED


def _is_suppressed_for_quiet_person(kind: str, registration: Registration) -> bool:
    """Return whether to suppress this notice for a person who was registered without mail.

    That applies to the initial notice and to the expiry of an unannounced hold. Of dates that were booked
    together, only the first sends a confirmation.
    """
    if registration.booking is not UNSET:
        return kind in _BOOKING_NOTICE_KINDS or (
            kind == NoticeKind.PAYMENT_DUE and is_incomplete(registration)
        )
    if kind == NoticeKind.EXPIRED:
        return registration.version == _VERSION_AFTER_FIRST_CHANGE
    return registration.version == 1 and spec_of(kind).source is not Source.ADMIN_ACTION


def _names(data: _EncryptedNoticeData, event: str, keys: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    """Yield the key id and name of each other person in the message, skipping erased people."""
    for payload in data.mentioned_payloads:
        try:
            person = data.decrypt(payload, event, keys)
        except DecryptionError:  # send the mail anyway, without this name
            continue
        if person is not None:
            yield payload.key_id, person.name


def _cancelled_before(event: Event, numbered: NumberedFact) -> bool:
    """Return whether the event was cancelled before this fact, so that its registrants were already notified.

    A cancelled event no longer changes, so `changed_ms` is the time of its cancellation.
    """
    return event.status is EventStatus.CANCELLED and event.changed_ms <= numbered.log_time_ms


def _why_not_sent(
    notice: Notice, numbered: NumberedFact, registration: Registration, event: Event, now_ms: int
) -> str:
    if notice.is_delayed_request:
        return _why_no_payment_request(numbered.fact, registration, event, now_ms)
    if is_waitlisted_by_draw(numbered.fact):
        is_waiting = registration.status is RegistrationStatus.WAITLISTED
        return (
            ""
            if is_waiting and event.status is not EventStatus.CANCELLED
            else "they are not waiting any more"
        )
    if notice.kind == NoticeKind.REMINDER and _is_next_reminder_due(numbered, event, now_ms):
        return "the next reminder replaces it"
    return _why_outdated(NoticeKind(notice.kind), numbered, registration, event)


def _why_outdated(kind: NoticeKind, numbered: NumberedFact, registration: Registration, event: Event) -> str:
    """Return why the notice is no longer needed, or an empty string if it should be sent."""
    if registration.status is RegistrationStatus.UNVERIFIED and kind is not NoticeKind.UNVERIFIED:
        return "they have not confirmed their address"
    if kind in _SCHEDULE_KINDS and registration.status not in kind.spec.audience:
        return f"the registration is {registration.status}"
    repeats_status = numbered.fact.reason == ADDRESS_CORRECTED and kind is not NoticeKind.INVOICE
    if (kind is NoticeKind.EXPIRED or repeats_status) and _cancelled_before(event, numbered):
        return "the event was cancelled, which they were told"
    if kind in (NoticeKind.PAYMENT_DUE, NoticeKind.TICKETS) and event.status is EventStatus.CANCELLED:
        return "the event is cancelled"
    if kind is NoticeKind.RELEASED and _is_unannounced(registration):
        return "no mail has told them of this order"
    if kind is NoticeKind.REMINDER:
        return _why_not_reminded(numbered, registration, event)
    if kind is NoticeKind.DAY_MOVED:
        day = day_of(numbered.fact, event.spec)
        is_off = day is None or day.cancelled or event.status is EventStatus.CANCELLED
        return "the day is cancelled, which they were told" if is_off else ""
    if kind is NoticeKind.PAYMENT_DUE:
        return _why_no_payment_reminder(numbered, registration)
    if kind is NoticeKind.TICKETS and registration.status not in ACTIVE:
        return f"the registration is {registration.status}"
    # An order without an account names no payer, so the notice went to the holder, who may not have paid.
    if kind.spec.for_payer and registration.account is UNSET:
        own = holder_statement([(event, registration)])
        overall = statement_of(event, registration)
        has_own_part = own.refunds or own.refundable_minor or own.fee_minor
        if not has_own_part and any(line.by_previous_holder for line in overall.payments):
            return "the money is that of a previous holder"
    return ""


def _is_unannounced(released: Registration) -> bool:
    """Whether an online order ended before its request to pay was due, as when the buyer corrects it."""
    is_online = released.payment is not UNSET and released.payment.method is PaymentMethod.ONLINE
    is_early = released.changed_ms - released.decided_ms < limits.PAYMENT_REQUEST_DELAY_MS
    # An invoice, an approval or a draw entry would have caused a mail of its own.
    return is_online and is_early and not (released.invoices or released.approved or released.entry)


def _why_not_reminded(numbered: NumberedFact, registration: Registration, event: Event) -> str:
    after = numbered.fact.event_after
    if event.status in (EventStatus.CANCELLED, EventStatus.ENDED):
        return f"the event is {event.status}"
    day = day_of(numbered.fact, event.spec)
    if day is not None and day.cancelled:
        return "the day is cancelled, which they were told"
    if after is not None and expires_ms(numbered.fact) != expires_ms(
        replace(numbered.fact, event_after=event)
    ):
        return "the event begins at another time now, which they were told"
    if registration.status is not RegistrationStatus.CONFIRMED:
        return f"the registration is {registration.status}"
    return ""


def _is_next_reminder_due(reminder: NumberedFact, event: Event, now_ms: int) -> bool:
    """Whether a reminder is so late that it would arrive with the next one for the same start."""
    until_ms = min(now_ms + _REMINDER_GAP_MS, expires_ms(reminder.fact) or 0)
    return any(reminder.log_time_ms < due_ms < until_ms for due_ms in event.spec.reminders_ms())


def _why_no_payment_request(hold_fact: Fact, registration: Registration, event: Event, now_ms: int) -> str:
    """Return why a delayed request for an online payment is no longer needed, or an empty string."""
    assert hold_fact.registration is not None, "a fact about a hold has a registration"
    if not awaits_payment(registration) or event.status is EventStatus.CANCELLED:
        return NOTHING_TO_PAY
    if registration.hold_deadline_ms is not None and registration.hold_deadline_ms <= now_ms:
        return "the time to pay has passed"
    newest_ticket = registration.tickets_and_donations(with_ended=True)[-1]
    if not hold_fact.registration.find_item(newest_ticket.number):
        return "a ticket was added since, with its own request"
    return ""


def _why_no_payment_reminder(numbered: NumberedFact, registration: Registration) -> str:
    """Return why a payment reminder is not needed, or an empty string."""
    held = numbered.fact.registration
    if not has_days_to_pay(registration):
        return NOTHING_TO_PAY
    if held is None or registration.hold_number != held.hold_number:
        return "it has another deadline now, with its own reminder"
    return ""


def _retry_later(reason: str) -> NoMessage:
    return NoMessage(NoticeStatus.PENDING, reason)
