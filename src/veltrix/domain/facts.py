"""Facts, the recorded results of deciding commands (domain events). Only facts change state.

For example, when an organizer approves Ada's application, the fact has the kind `REGISTRATION_CONFIRMED`, the
reason `APPROVED`, and her registration's whole new state. Consumers therefore need no history, and the
database row is a copy of the last fact. Kind and reason together determine which message ("notice") Ada gets,
if any. The string constants below are the values of `Fact.reason`.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from veltrix.domain.accounts.journal import Charge, Entry
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration, Ticket


class FactKind(StrEnum):
    """All kinds of facts. The values are part of the published contract and never change."""

    EVENT_CREATED = "event.created"
    """A draft was created."""
    EVENT_CHANGED = "event.changed"
    """The event's settings changed."""
    EVENT_OPENED = "event.opened"
    """Registration opened."""
    EVENT_CLOSED = "event.closed"
    """Registration closed."""
    EVENT_CANCELLED = "event.cancelled"
    """The event was cancelled; everybody with an active registration gets a notice."""
    EVENT_ENDED = "event.ended"
    """The event has ended."""
    REGISTRATION_CONFIRMED = "registration.confirmed"
    """A registration got its seats, or a hold was confirmed."""
    REGISTRATION_HELD = "registration.held"
    """A registration got its seats for a limited time."""
    REGISTRATION_WAITLISTED = "registration.waitlisted"
    """A registration joined the waitlist."""
    REGISTRATION_REFUSED = "registration.refused"
    """A registration was refused; nobody gets a mail, because the response gave the reason."""
    REGISTRATION_PROMOTED = "registration.promoted"
    """A registration on the waitlist got its seats; the fact lists the skipped registrations, and why.
    With the reason `admitted_ahead`, the organizer chose it."""
    REGISTRATION_CANCELLED = "registration.cancelled"
    """A registration was cancelled as a whole."""
    REGISTRATION_TICKET_CANCELLED = "registration.seat_cancelled"
    """One ticket was cancelled."""
    REGISTRATION_EXPIRED = "registration.expired"
    """A hold expired."""
    REGISTRATION_RELEASED = "registration.released"
    """A hold was released."""
    REGISTRATION_HOLD_EXTENDED = "registration.hold_extended"
    """A hold got a later deadline."""
    REGISTRATION_MOVED = "registration.moved"
    """One ticket changed its type, or tickets got other seats (reason `spots_changed`)."""
    REGISTRATION_TRANSFERRED = "registration.transferred"
    """A registration or one ticket was transferred to another person."""
    REGISTRATION_CHANGED = "registration.changed"
    """Names, answers or money changed. With the reason `refund_progress`, a refund began or ended without
    being sent. With `account_settled`, VAT was corrected, or the unpaid charges for a cancelled event were
    removed. With `test_payment`, money that was paid with a test key was taken out of the books. With
    `private`, only metadata or the form version changed. With `consent_withdrawn`, a person unsubscribed
    from news, or withdrew the same consent in another order. With `ticket_ended`, a ticket has lost its later
    days and their share of the price."""
    TICKET_CHECKED_IN = "seat.checked_in"
    """A ticket was checked in."""
    TICKET_CHECK_IN_UNDONE = "seat.check_in_undone"
    """A check-in was undone."""
    PERSON_ERASED = "person.erased"
    """A person was erased; their keys are destroyed before this fact is published."""
    RULES_ADOPTED = "rules.adopted"
    """The partition switched to another rules version; webhooks do not carry this fact."""
    EVENT_REMINDED = "event.reminded"
    """A reminder was due; everybody with confirmed seats gets a notice."""
    REGISTRATION_RECEIVED = "registration.received"
    """A transferred ticket became a separate registration."""
    REGISTRATION_PAYMENT_RECORDED = "registration.payment_recorded"
    """A payment or refund was recorded; the status is unchanged."""
    ADDON_CHOSEN = "registration.addon_chosen"
    """An add-on was added to a ticket; the fact has its number."""
    ADDON_PROMOTED = "registration.addon_promoted"
    """An add-on got its seat from the waitlist."""
    ADDON_EXPIRED = "registration.addon_expired"
    """Add-ons were not paid in time, and their seats were released."""
    EVENT_DELETED = "event.deleted"
    """An event that nobody had registered for was deleted."""
    REGISTRATION_DELETED = "registration.deleted"
    """A test registration was deleted; nobody gets a mail."""
    EVENT_RESTORED = "event.restored"
    """The event has a new range of invoice numbers after a restore; webhooks do not carry this fact."""
    REGISTRATION_APPLIED = "registration.applied"
    """Somebody applied. An approval is `confirmed`, `held` or `waitlisted` with the reason `approved`, or
    `approved_ahead` if it overtakes the waitlist."""
    REGISTRATION_DECLINED = "registration.declined"
    """The organizer declined an application."""
    EVENT_DAY_MOVED = "event.day_moved"
    """One day was rescheduled; `reason` is its key."""
    EVENT_DAY_CANCELLED = "event.day_cancelled"
    """One day is cancelled; `reason` is its key."""
    # An entry is a registration that takes part in a draw. To prove fairness, the list
    # of entries is published first, and then ranked by a later round of a public randomness beacon.
    REGISTRATION_UNVERIFIED = "registration.unverified"
    """Somebody asked to enter a draw, and has yet to confirm their address."""
    REGISTRATION_ENTERED = "registration.entered"
    """An entry waits for the draw. Its result is `confirmed`, `held` or `waitlisted` with the reason
    `drawn`."""
    DRAW_CLOSED = "draw.closed"
    """The list of entries is fixed."""
    DRAW_ROUND_FIXED = "draw.round_fixed"
    """The beacon's round that decides the draw is chosen."""
    DRAW_PUBLISHED = "draw.published"
    """The draw's proof now records a time by which the list and the deciding round were public."""
    DRAW_BEACON_GIVEN_UP = "draw.beacon_given_up"
    """The organizer gave up on the beacon."""
    DRAW_REVEALED = "draw.revealed"
    """The result of the draw is known."""
    DRAW_FINISHED = "draw.finished"
    """All entries are decided."""


LATE_PAYMENT: Final = "late_payment"
"""The reason of a confirmation after the hold had ended, because seats were still free."""

APPROVED: Final = "approved"
"""The reason why an application is confirmed, held or waitlisted."""

ADMITTED_AHEAD: Final = "admitted_ahead"
"""The reason why an order is confirmed, held or promoted although it would have had to wait."""

APPROVED_AHEAD: Final = "approved_ahead"
"""The reason why an application is confirmed or held although it would have had to wait."""

APPROVALS: Final = (APPROVED, APPROVED_AHEAD)
OVERTAKINGS: Final = (ADMITTED_AHEAD, APPROVED_AHEAD)

APPLICATION_WITHDRAWN: Final = "application_withdrawn"
"""The reason of a cancellation that ended an application."""

APPLICATION_REPLACED: Final = "application_replaced"
"""The reason of cancelling an application whose address accepted an invitation. It leads to no notice."""

DRAWN: Final = "drawn"
"""The reason why an entry is confirmed, held or waitlisted."""

SILENT_CHANGE: Final = "silent"
"""The reason of `EVENT_CHANGED` lists the changed fields. This marker in it means: notify nobody."""
DRAW_TIME_CHANGED: Final = "draw.closes_at"
"""A marker added to `draw` in an event's list of changed fields if the draw's closing time has moved."""

ENTRY_WITHDRAWN: Final = "entry_withdrawn"
"""The reason of a cancellation that ended an undecided entry."""

WITHDRAWAL_DEFERRED: Final = "withdrawal_deferred"
"""The reason of a change that notes a withdrawal from a closed draw. The entry ends after its turn."""

ENTRY_REFUSED: Final = "entry_refused"
"""The reason of a cancellation because the entry's confirmation was refused. It leads to no notice."""

INVITATION_DECLINED: Final = "invitation_declined"
"""The reason of a cancellation because the invitation was declined."""

MAILBOX_VERIFIED: Final = "mailbox_verified"
"""The reason why a provisional order is confirmed, or held for the usual time. Also why an entry that is
verified after its draw is confirmed, held or waitlisted."""

SUSPICIOUS: Final = "suspicious"
"""The reason of cancelling an order because its IP network or mailbox has many unpaid orders."""

OPEN_APPLICATIONS: Final = "open_applications"
"""The reason of an event's end, if some applications were never decided."""

ERASURE: Final = "erasure"
"""The reason of a change that only removed an erased attendee. It leads to no notice."""

PRIVATE_CHANGE: Final = "private"
"""The reason of a change that concerns only the organizer, such as new metadata. It leads to no notice."""

CONSENT_WITHDRAWN: Final = "consent_withdrawn"
"""The reason of a change because the contact unsubscribed from news. It leads to no notice."""

CLOCK_CORRECTED: Final = "clock"
"""The reason of a hold's new deadline, which is earlier, because a wrong clock had set the old one."""


PAYMENT_QUESTION: Final = "payment_question"
"""The reason of a change, or of a longer hold, because a payment waits for the organizer's decision. It leads
to no notice."""

NEARLY_PAID: Final = "nearly_paid"
"""The reason of a longer hold, because almost everything is paid."""

TRANSFER_OVERDUE: Final = "transfer_overdue"
"""The reason of a longer hold, because a bank transfer may have arrived unnoticed. It leads to no notice."""

REFUNDED_ELSEWHERE: Final = "refunded_elsewhere"
"""The reason of a change that marked tickets paid elsewhere as refunded. It leads to no notice."""

PAYMENT_OPENED: Final = "payment_opened"
"""The reason of a change, or of a longer hold, because an online payment may still be completed. It leads to
no notice."""

FORMER_HOLDER_CORRECTED: Final = "former_holder_corrected"
"""The reason of a change that gave a former holder another e-mail address. It leads to no notice."""

ADDRESS_CORRECTED: Final = "address_corrected"
"""The reason of a change that gave the contact another e-mail address. `previous` had the wrong one."""

INVOICE_ISSUED: Final = "invoice_issued"
"""The reason of a change that only wrote or cancelled an invoice."""

SEATS_CHANGED: Final = "spots_changed"
"""The reason of a move that only changed tickets' seats. `previous` has the old ones."""

TICKET_ADDED: Final = "ticket_added"
"""The reason of a change by which the organizer added a ticket."""

REFUND: Final = "refund"
"""The reason of a payment fact that records a completed or pending refund."""

PAYMENT_REVERSED: Final = "mistaken"
"""The reason of a payment fact that reverses a payment recorded by mistake."""

DATE_CHANGED: Final = "date_changed"
"""The reason of changes caused by rebooking within an event series, or made to several of its occurrences at
once.

The contact gets a single notice about all of them.
"""

REFUND_PROGRESS: Final = "refund_progress"
"""The reason of a change by which a refund began or was cancelled. It leads to no notice."""

CHARGEBACK: Final = "chargeback"
"""The reason of a change by a disputed payment. It leads to no notice."""

TEST_PAYMENT: Final = "test_payment"
"""The reason of a change that removed a payment from the books, because it was made with a test key."""
ACCOUNT_SETTLED: Final = "account_settled"
"""The reason of a change that corrected VAT, or removed the unpaid charges for a cancelled event."""
POSTPONEMENT_RESTORED: Final = "undated"
"""The reason of a change that added the missing time of a postponement to a cancelled event."""
VAT_RESTORED: Final = "vat"
"""The reason of an event's change that only restored its VAT history. It leads to no notice."""

REFUND_FAILED: Final = "refund_failed"
"""The reason of a payment fact that records a failed refund."""

REFUND_DECIDED: Final = "money_returns"
"""The reason of a change by which the organizer decided to give money back. It leads to no notice."""

REFUND_OWED: Final = "refund_owed"
"""The reason of a refund decision that the organizer must pay out manually.

The payer is notified, because their bank details may be needed.
"""

DAY_REFUND: Final = "day_refund"
"""The reason of a change that lowered prices for a cancelled day. Its notice is the one about that day."""

TICKET_ENDED: Final = "ticket_ended"
"""The reason of a change by which the organizer ended a ticket before its last day."""

MONEY_KEPT: Final = "money_kept"
"""The reason of a change by which the organizer decided to keep money that was to go back."""

MONEY_KEPT_FOR_SEVERAL_DATES: Final = "kept_together"
"""Like `MONEY_KEPT`, for one of several occurrences. It leads to no notice: one mail covers all."""

VISIT_USED: Final = "card_used"
"""The reason of a change that used or returned a visit of a pass. It leads to no notice."""

VISITS_CORRECTED: Final = "card_corrected"
"""The reason of a change by which the organizer corrected what is left of a pass. It leads to no notice."""

WITHDRAWN: Final = "withdrawn"
"""The reason of a cancellation by which somebody withdrew from the contract, as the law allows."""

GIFT_WITHDRAWN: Final = "gift_withdrawn"
"""The reason of a cancellation by which the giver of a pass withdrew from its purchase."""

PAID_AFTER_EVENT_CANCELLED: Final = "called_off"
"""The reason of a confirmation caused by a payment for an already cancelled event. No tickets are mailed."""

SLOT_CANCELLED: Final = "slot_cancelled"
"""The reason of a cancellation because the ticket's time slot does not take place."""

DAYS_CANCELLED: Final = "days_cancelled"
"""The reason of a cancellation because none of the ticket's days takes place."""

LAPSED: Final = "lapsed"
"""The reason of a cancellation because a waitlisted ticket can no longer be used."""

MOVED_SLOT_ROW_PREFIX: Final = "slots."
"""The prefix, in an event's list of changed fields, of the key of a slot row with a new time or place."""

RESCHEDULED: Final = "rescheduled"
"""The reason of a change that applied an event's rescheduling to an order."""

TICKET_CLAIMED: Final = "ticket_claimed"
"""The reason of a change by which an attendee entered their own name and address, by their ticket's link."""

AFTER_RESTORE: Final = "after_restore"
"""The reason of a longer hold, or of a refund that is recorded again, after a backup was restored. It leads
to no notice."""

PAID_AFTER_TRANSFER: Final = "passed_on"
"""The reason of a payment for a ticket that the payer had already transferred. It leads to no notice."""


@dataclass(frozen=True, slots=True)
class Skipped:
    """A waitlisted registration that a promotion skipped: it `needs` more seats in `pool` than are `free`."""

    registration: str
    pool: str
    needs: int
    free: int


@dataclass(slots=True)
class Fact:
    """A recorded change. `kind` determines which fields are set."""

    kind: FactKind
    event: str
    organizer: str
    registration: Registration | None = None
    event_after: Event | None = None
    ticket_number: int | None = None
    """A ticket's number. If `restored_ms` is set, it is the event's next ticket number."""
    person: str | None = None
    """The keyed hash of the e-mail address of the person concerned."""
    previous: Registration | None = None
    """The registration before the change. A transfer sets it, so that both people can be notified."""
    reason: str | None = None
    """Why the change happened. For a fact or reminder about one day of an event, it is that day's key."""
    scan_id: str | None = None
    skipped: tuple[Skipped, ...] = ()
    """Up to `limits.SKIPPED_SHOWN` waitlisted orders that a promotion skipped, one for each party size."""
    rules_version: int | None = None
    charges: tuple[Charge, ...] = ()
    """The charges that this fact adds to the bookkeeping journal."""
    entries: tuple[Entry, ...] = ()
    """The movements of money that this fact adds to the journal. They are unrelated to a draw's entries."""
    restored_ms: int | None = None
    device: str | None = None
    """The door device or API key that took or returned the money of `entries` at the door."""
    together: tuple[int, ...] = ()
    """The tickets that one command cancelled or moved, if several. Only the first one's fact causes mails."""
    note: str | None = None
    """The organizer's note on a cancelled time slot. Mails need it here, as their event may be outdated."""

    def is_about(self, item: Ticket) -> bool:
        """Whether the fact names the item or its group ticket."""
        return any(number in (item.number, item.part_of) for number in self.together or (self.ticket_number,))


@dataclass(slots=True)
class NumberedFact:
    """A fact with its sequence number `seq`, which counts from 1 without gaps within a partition.

    `offset` and `command` are the log position and id of the command that caused the fact.
    """

    partition: int
    seq: int
    offset: int
    command: str
    log_time_ms: int
    trace: str
    fact: Fact
