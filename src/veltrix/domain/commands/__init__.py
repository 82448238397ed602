"""The commands: requests to change something, as data.

When Ada orders two tickets, the web service appends a `Register` command, wrapped in an `Envelope`, to the
command log. `veltrix.domain.decider` reads the log in order and accepts or refuses each command. It never
sees personal data: `payload` holds Ada's data encrypted, and `person` is a keyed hash of her e-mail address.
Its clock, "log time", comes from the log's timestamps, so that a replay gives the same results.

Stored commands may lack the fields that default to `UNSET`, which is not written.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from msgspec import UNSET, Struct, UnsetType, field

from veltrix.domain.accounts.account import Handover, MoneySource
from veltrix.domain.commands.money import BeginRefund as BeginRefund
from veltrix.domain.commands.money import ClosePayment as ClosePayment
from veltrix.domain.commands.money import EndRefund as EndRefund
from veltrix.domain.commands.money import IssueInvoice as IssueInvoice
from veltrix.domain.commands.money import OpenPayment as OpenPayment
from veltrix.domain.commands.money import QuestionPayment as QuestionPayment
from veltrix.domain.commands.money import RecordDispute as RecordDispute
from veltrix.domain.commands.money import RecordPayment as RecordPayment
from veltrix.domain.commands.money import RecordRefund as RecordRefund
from veltrix.domain.commands.money import RestoreVat as RestoreVat
from veltrix.domain.commands.money import ReturnMoney as ReturnMoney
from veltrix.domain.commands.money import ReversePayment as ReversePayment
from veltrix.domain.commands.money import SettleAccount as SettleAccount
from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.payment import GrantedTerms, MovedDiscount, MovedTerms
from veltrix.domain.orders.registration import (
    Arranged,
    Arrangement,
    EncryptedPayload,
    InvoiceWish,
    Origin,
    PassVisit,
    PaymentMethod,
    Source,
)


class Actor(StrEnum):
    """Who sends a command: a person with their link, an organizer with an API key, or Veltrix itself."""

    REGISTRANT = "registrant"
    ORGANIZER = "organizer"
    SYSTEM = "system"


class CreateEvent(Struct, frozen=True):
    """Create an event as a draft."""

    spec: EventSpec
    hash_key: str
    """The id of the vault key for the event's keyed hashes, such as those of e-mail addresses."""


class Rescheduling(Struct, frozen=True):
    """Options for applying a new event time to existing registrations."""

    revalidates: bool
    """Whether tickets that were already checked in become valid again."""
    reopens: bool
    """Whether an ended event becomes open for registration. Otherwise it becomes closed."""


class FollowEvent(Struct, frozen=True):
    """Apply the event's last `Rescheduling` to a registration. The command is idempotent.

    `event_version` only distinguishes the commands of several reschedulings.
    """

    registration: str
    event_version: int


class ChangeEvent(Struct, frozen=True):
    """Replace the specification, if the event still has version `if_version`.

    A new time or place is announced with the `note`, unless the change is `silent`.
    """

    spec: EventSpec
    if_version: int
    note: str | UnsetType = UNSET
    silent: bool | UnsetType = UNSET
    rescheduling: Rescheduling | UnsetType = UNSET
    keep_sold_vat: bool | UnsetType = UNSET
    """Whether new VAT rates apply only to later sales."""
    slot_note: str | UnsetType = UNSET
    """What the organizer tells the people whose time slots this change cancels."""
    unordered_before_seq: int | UnsetType = UNSET
    """The partition's next fact number when the sender saw that nobody had ordered the ticket types that get
    new pools. If a fact was recorded since, and the event has registrations, the change is refused.
    """


class OpenEvent(Struct, frozen=True):
    """Publish a draft, or reopen a closed event."""


class CloseEvent(Struct, frozen=True):
    """Stop accepting registrations."""


class CancelEvent(Struct, frozen=True):
    """Cancel the event. This is a single fact, however many registrations there are."""

    postponed_ms: int | UnsetType = UNSET
    """When the event was postponed, for an event that was cancelled without recording that time."""


class EndEvent(Struct, frozen=True):
    """Mark the event as over; refused while log time is before its end."""


class DeleteEvent(Struct, frozen=True):
    """Delete a draft or a cancelled event that nobody registered for. Its slug is free again."""


class Remind(Struct, frozen=True):
    """Remind all attendees. Does nothing unless a reminder is due and its event or day has not begun."""


class MoveDay(Struct, frozen=True):
    """Change the local start and end of one day of a multi-day event. `day` is the day's key."""

    day: str
    starts_local: str
    ends_local: str
    unattended_before_seq: int | UnsetType = UNSET
    """The partition's next fact number when the sender saw that nobody had attended the day. A day that is
    over moves only with this number, and only if no fact was recorded since.
    """


class CancelDay(Struct, frozen=True):
    """Cancel one day of the event. With `refund`, existing tickets are reduced by that day's share."""

    day: str
    refund: bool = False


class RefundDay(Struct, frozen=True):
    """Take the share of a cancelled day off a registration's prices. Does nothing the second time."""

    registration: str
    day: str


class EndTicket(Struct, frozen=True):
    """Take the day `from_day` and all later days, with their share of the price, off a ticket."""

    registration: str
    ticket_number: int = field(name="seat")
    from_day: str


class ChosenAddOn(Struct, frozen=True):
    """An add-on for the ticket at index `ticket_number` of `Register.ticket_types`."""

    ticket_number: int = field(name="seat")
    ticket_type: str = field(name="category")


class Guest(Struct, frozen=True):
    """An attendee with their own e-mail address: its keyed hash, and their encrypted data."""

    person: str
    payload: EncryptedPayload = field(name="box")


class Invited(Struct, frozen=True):
    """An invitation whose link the sender of the command has verified. `number` is unique in the event.

    Accepting the invitation ends the invitee's `applications` (registration ids) if they are still open.
    """

    number: int
    companions: int = 0
    applications: tuple[str, ...] = ()


class MemberProof(Struct, frozen=True):
    """The sender of the command has verified the address of `person`, and looked it up in membership lists.

    `memberships` has the number of current memberships by list id. They are `carried` over, without a new
    check, from a pass to its visits, and from an order whose date was moved or cancelled.
    """

    person: str
    memberships: dict[str, int]
    carried: bool = False


class Register(Struct):
    """Register for one ticket of each type in `ticket_types`: all of them or none.

    `addons` are decided individually.
    """

    person: str
    payload: EncryptedPayload = field(name="box")
    ticket_types: tuple[str, ...] = field(name="categories")
    form_version: int
    access_code: str | None = None
    source: Source = Source.PUBLIC
    addons: tuple[ChosenAddOn, ...] | UnsetType = UNSET
    guests: tuple[Guest | None, ...] | UnsetType = UNSET
    """The attendee of each ticket; None for an attendee without an e-mail address of their own."""
    payment: PaymentMethod | UnsetType = UNSET
    prices: tuple[int | None, ...] | UnsetType = UNSET
    """The price that the buyer chose for each ticket; None for the list price."""
    invoice: InvoiceWish | UnsetType = UNSET
    booking: str | UnsetType = UNSET
    """The booking's id, if several occurrences of a series are booked together."""
    visit: PassVisit | UnsetType = UNSET
    """The visit of a multi-visit pass that pays for the registration."""
    lead_ms: int | UnsetType = UNSET
    """See `Payment.lead_ms`."""
    course: bool | UnsetType = UNSET
    """Whether the event is an occurrence of a series that is sold only as a whole."""
    order: str | UnsetType = UNSET
    """The id of the existing order, if this registration replaces one for another occurrence."""
    max_total_minor: int | UnsetType = UNSET
    """The total that the buyer was shown. A registration that costs more is refused."""
    arrangement: Arrangement | UnsetType = UNSET
    """The payment arrangement for all tickets. Only organizers can set one."""
    invitation: Invited | UnsetType = UNSET
    """The invitation that this registration accepts."""
    paid: bool | UnsetType = UNSET
    """Whether the organizer has already received the total of a pay-later order."""
    origin: Origin | UnsetType = UNSET
    """Where the request came from, if the event's limit on unpaid tickets applies."""
    verifiable: bool | UnsetType = UNSET
    """Whether mail works, so that an order with an `origin` can be confirmed by a mailed code."""
    paid_by: MoneySource | UnsetType = UNSET
    """The source of the money if `paid` is set; by default `by_hand`."""
    device: str | UnsetType = UNSET
    """The box office device that makes the sale. Such a sale is paid at the door and never waitlisted."""
    covered_minor: int | UnsetType = UNSET
    """The amount paid outside Veltrix: a partial payment for a pay-later order, otherwise the total."""
    slots: tuple[str | None, ...] | UnsetType = UNSET
    """The time slot of each ticket, followed by that of each add-on."""
    seats: tuple[str | None, ...] | UnsetType = field(default=UNSET, name="spots")
    """The requested seat of each ticket. Requests apply only if the tickets are seated immediately."""
    while_closed: bool | UnsetType = UNSET
    """Lets an organizer register somebody while the sale is closed, such as a buyer lost in a restore."""
    transferred: tuple[int, ...] | UnsetType = UNSET
    """In a rebooking, the indexes of the `guests` who received their ticket by a ticket transfer."""
    referral: str | UnsetType = UNSET
    """The label of the link that brought the buyer."""
    first_sold_ms: int | UnsetType = UNSET
    """In a rebooking, the date of sale of the old registration."""
    member: MemberProof | UnsetType = UNSET
    ahead_of_waitlist: bool | UnsetType = UNSET
    """Lets an organizer seat the tickets whoever waits. Missing seats are added to the event."""


class Approve(Struct, frozen=True):
    """Give an application its seats, or a position at the end of the waitlist.

    For a previously declined application, `declined_person` is its contact, whose limits are checked again.
    """

    registration: str
    declined_person: str | UnsetType = UNSET
    ahead_of_waitlist: bool | UnsetType = UNSET
    """As in `Register`. The registration may then also be a waitlisted one."""
    contact: str | UnsetType = UNSET

    @property
    def person(self) -> str | None:
        """The contact of an admitted order, under whom the order's history finds the decision."""
        return self.contact or None


class Decline(Struct, frozen=True):
    """End an application. `payload` replaces the data of its contact, `person`, to add a note."""

    registration: str
    person: str
    payload: EncryptedPayload | None = field(default=None, name="box")


class VerifyEntry(Struct, frozen=True):
    """Enter an unverified registration of `person` into the event's draw.

    The sender has checked the mailed confirmation code. `mailbox` is the hash of the confirmed mailbox.
    """

    registration: str
    person: str
    mailbox: str


class CloseDraw(Struct, frozen=True):
    """Freeze the draw's list of entries. Refused before the draw's closing time."""


class FixRound(Struct, frozen=True):
    """Choose the round of the public randomness beacon that decides a closed draw.

    `latest_round` is the newest round reported by a beacon relay; the sender has verified it.
    """

    latest_round: int


class ConfirmPublication(Struct, frozen=True):
    """Record that the sender has seen the list's hash and the beacon round on the public proof."""


class GiveUpBeacon(Struct, frozen=True):
    """Run the draw from its secret alone, because the public randomness beacon's round is overdue."""


class RevealDraw(Struct, frozen=True):
    """Publish the secret and the beacon signature that determine the draw's ranking.

    The sender has verified that `signature` belongs to the chosen beacon round.
    """

    secret: str
    signature: str | None = None


class ConfirmHold(Struct, frozen=True):
    """Confirm a registration whose seats were only held, that is, reserved until a deadline."""

    registration: str
    external_ref: str | None = None
    mailbox: str | UnsetType = UNSET
    """The hash of an address that was verified by a mailed code.

    If it is set, a registration that awaited this proof gets the usual payment terms instead of being
    confirmed.
    """


class ExtendHold(Struct, frozen=True):
    """Make an active hold last until `ttl_s` seconds from now.

    `after_restore` suppresses the notice, because the buyer may have paid since the restored backup was made.
    """

    registration: str
    ttl_s: int
    after_restore: bool | UnsetType = UNSET


class ReleaseHold(Struct, frozen=True):
    """Release the seats of a held registration."""

    registration: str


class ExpireHold(Struct, frozen=True):
    """End hold number `hold_number`. Does nothing if that hold is no longer active."""

    registration: str
    hold_number: int


class Cancel(Struct, frozen=True):
    """Cancel a registration, or only one of its tickets."""

    registration: str
    ticket_number: int | None = field(default=None, name="seat")
    moved: bool | UnsetType = UNSET
    """Whether the person is rebooking to another occurrence of the series."""
    fee_minor: int | UnsetType = UNSET
    """This occurrence's share of the fee for cancelling a series sold as a whole."""
    declines: bool | UnsetType = UNSET
    """Whether the person declines their invitation."""
    suspicious: bool | UnsetType = UNSET
    """Whether the registration is one of many unpaid ones from the same network or mailbox."""
    unless_confirmed: bool | UnsetType = UNSET
    """Whether the buyer can still keep the registration by confirming their e-mail address."""
    returned: bool | UnsetType = UNSET
    """The buyer returns the ticket at the box office, which costs the same as cancelling it online."""
    together: tuple[int, ...] | UnsetType = UNSET
    """Further tickets that are cancelled with `ticket_number`: all of them, or none."""


class Move(Struct, frozen=True):
    """Change a ticket's type, at the new type's price.

    `origin` is supplied for a registration that has none because it was free.
    """

    registration: str
    ticket_number: int = field(name="seat")
    ticket_type: str = field(name="category")
    origin: Origin | UnsetType = UNSET
    slot: str | UnsetType = UNSET
    """The new time slot. The price stays if the ticket type does."""
    together: tuple[int, ...] | UnsetType = UNSET
    """Further tickets that move to the same slot and keep their types: all of them, or none."""
    whole_type: bool | UnsetType = field(default=UNSET, name="whole_category")
    """Whether the organizer also changes the order's other tickets of the same type."""
    member: MemberProof | UnsetType = UNSET


class ChangeSeats(Struct, frozen=True):
    """Give these tickets these `seats`, each within its pool: all of them, or none."""

    registration: str
    ticket_numbers: tuple[int, ...] = field(name="seats")
    seats: tuple[str, ...] = field(name="spots")


class Transfer(Struct, frozen=True):
    """Transfer a registration or one ticket to another person, invalidating the old link and ticket codes."""

    registration: str
    person: str
    payload: EncryptedPayload = field(name="box")
    ticket_number: int | None = field(default=None, name="seat")
    corrects: bool | UnsetType = UNSET
    """Whether this only corrects the same person's e-mail address."""
    friends: tuple[int, ...] | UnsetType = UNSET
    """Numbers of unclaimed tickets, which only stored commands have. No rule reads them."""
    follows: bool | UnsetType = UNSET
    """Whether the correction applies in any status and ignores the per-person limit."""
    order: str | UnsetType = UNSET
    """The order id of the former holder whose address is corrected."""
    invoiced: bool | UnsetType = UNSET
    """Whether another registration of the same order holds the order's invoice."""
    mailbox: str | UnsetType = UNSET
    """The hash of the corrected address's mailbox, for an entry in a draw."""


class DataDifference(StrEnum):
    """How new personal data differs from the stored data, if the person would notice nothing."""

    NONE = "none"
    PRIVATE = "private"


class ChangeAnswers(Struct, frozen=True):
    """Replace the personal data of a registration. It stays with the same person."""

    registration: str
    person: str
    payload: EncryptedPayload = field(name="box")
    form_version: int
    difference: DataDifference | UnsetType = UNSET
    """The sender's comparison, because the decider cannot read the data."""


class CheckIn(Struct, frozen=True):
    """Check in a ticket, or undo its check-in."""

    ticket_number: int = field(name="seat")
    holder: int
    """The transfer counter for which the scanned code was signed; see `Envelope.holder`."""
    scan_id: str
    scanned_at_ms: int | None = None
    undo: bool = False
    list_key: str | UnsetType = UNSET
    """The check-in list, such as a day or a workshop, for which the ticket was scanned."""
    device: str | UnsetType = UNSET
    """The id of the door staff's device."""


class ErasePerson(Struct, frozen=True):
    """Destroy all encryption keys of a person in this event. Decisions remain, but the data is unreadable."""

    person: str
    applications: tuple[str, ...] | UnsetType = UNSET
    """Their open applications, which are withdrawn."""


class RemoveAttendee(Struct):
    """Replace a registration's personal data with a version that lacks an attendee, the answers or a consent.

    `person` is the contact. With `ticket_number`, the data is that of the ticket's own holder; with `order`,
    that of a former holder. The old key is destroyed once it is attributed to an erased person.
    """

    registration: str
    person: str
    payload: EncryptedPayload = field(name="box")
    ticket_number: int | UnsetType = field(default=UNSET, name="seat")
    order: str | UnsetType = UNSET
    withdraws_consent: bool | UnsetType = UNSET


class AttributeKey(Struct, frozen=True):
    """Link an encryption key to `person`, so that erasing the person destroys the key."""

    person: str
    key_id: str
    registration: str = ""
    """The registration whose data the key protected, if any."""
    whole: bool = False
    """Whether all the data is this person's, so that the key may be destroyed while still in use."""


class ChooseAddOn(Struct, frozen=True):
    """Add an add-on to a ticket."""

    registration: str
    ticket_number: int = field(name="seat")
    ticket_type: str = field(name="category")
    slot: str | UnsetType = UNSET


class Allowance(Struct, frozen=True):
    """How many companions the invitation of `person` allows. The sender of the command has looked it up."""

    person: str
    companions: int


class AddTicket(Struct, frozen=True):
    """Add a ticket of this type to a registration. Its contact needs an `allowance` for that."""

    registration: str
    ticket_type: str = field(name="category")
    allowance: Allowance | UnsetType = UNSET
    slot: str | UnsetType = UNSET


class LeaveOccurrence(Struct, frozen=True):
    """Begin a rebooking to another occurrence: end the registration, which the registration `to` replaces.

    `ticket_numbers` must be the numbers of its active tickets, in any order.
    """

    registration: str
    person: str
    to: str
    ticket_numbers: tuple[int, ...] = field(name="seats")


class JoinOccurrence(Struct, frozen=True):
    """Finish a rebooking: give the new registration the charges and money released by `LeaveOccurrence`."""

    registration: str
    person: str
    ticket_numbers: tuple[int, ...] = field(name="seats")
    """The numbers of the new tickets, in the order of `LeaveOccurrence.ticket_numbers`."""
    handover: Handover
    confirm: bool
    """Whether to confirm even an unpaid hold, because the old registration was confirmed."""
    arranged: tuple[Arranged | None, ...] | UnsetType = UNSET
    """Each old ticket's payment arrangement."""
    discounts: tuple[MovedDiscount, ...] | UnsetType = UNSET
    """Each old ticket's discount."""
    terms: MovedTerms | UnsetType = UNSET
    test_payments: tuple[str, ...] | UnsetType = UNSET
    shared_deadline_ms: int | UnsetType = UNSET
    """The old hold's deadline, if the new hold stays in a booking that awaits one bank transfer."""
    ticket_terms: tuple[GrantedTerms | None, ...] | UnsetType = UNSET
    """Each old ticket's refund terms, where they are better than `terms`."""
    others_reversed_minor: int | UnsetType = UNSET
    """The old registration's `Account.others_reversed_minor`."""


class EndTestMode(Struct, frozen=True):
    """Delete a registration that was made in test mode. Other registrations are unaffected."""

    registration: str


class UsePass(Struct, frozen=True):
    """Use one visit of a registration's passes for the occurrence `date`, which starts at `starts_ms`.

    `visit` identifies the visit, which makes the command idempotent.
    """

    registration: str
    visit: str
    date: str
    starts_ms: int


class ReturnVisit(Struct, frozen=True):
    """Credit a visit back to a pass because no ticket uses it. The command is idempotent."""

    registration: str
    visit: str
    usable_until_ms: int | UnsetType = UNSET
    """The pass is extended to the end of this day, because the organizer has cancelled the visit."""


class CorrectPass(Struct, frozen=True):
    """Set the number of visits added to (or removed from) a registration's passes, and their expiry.

    Without `until_ms`, the original expiry applies.
    """

    registration: str
    more: int
    """The number of additional visits; negative to remove visits."""
    until_ms: int | None = None


class Withdraw(Struct, frozen=True):
    """Withdraw from the purchase of a pass within the statutory period, refunding the unused part.

    `admitted` lists visits that took place although their booked start is still to come, and
    `upcoming` those that did not although that start has passed.
    """

    registration: str
    admitted: tuple[str, ...] | UnsetType = UNSET
    upcoming: tuple[str, ...] | UnsetType = UNSET
    by_giver: bool | UnsetType = UNSET
    """Whether the person who withdraws gave the pass away as a gift."""


class ContinuePromotions(Struct, frozen=True):
    """Continue waitlist promotions, or a draw, that did not fit into one decision."""


class AdoptRules(Struct, frozen=True):
    """Decide all later commands by this rules version."""

    version: int


class CorrectTime(Struct, frozen=True):
    """Reset a wrong log time to the median of the log's, the sender's and the ledger's clock."""

    ledger_ms: int


class CorrectHold(Struct, frozen=True):
    """Move up the deadline of a hold that was made while log time was ahead, to restore its length.

    `ahead_ms` is how far log time was ahead, or 0 if that is not known.
    """

    registration: str
    hold_number: int
    ahead_ms: int


class MarkRestored(Struct, frozen=True):
    """Record a restore from backup, so that numbers issued since the backup are not used again.

    A new invoice number range starts, and `skip_tickets` ticket numbers are skipped.
    """

    restored_ms: int
    skip_tickets: int = field(default=0, name="skip_seats")


Command = (
    CreateEvent | ChangeEvent | OpenEvent | CloseEvent | CancelEvent | EndEvent | Remind | Register | Approve
    | Decline | ConfirmHold | ExtendHold | ReleaseHold | ExpireHold | Cancel | Move | Transfer | ChangeAnswers
    | CheckIn | ErasePerson | RemoveAttendee | AttributeKey | ContinuePromotions | AdoptRules | ChooseAddOn
    | RecordPayment | CorrectTime | CorrectHold | QuestionPayment | OpenPayment | ClosePayment | AddTicket
    | DeleteEvent | ReturnMoney | IssueInvoice | EndTestMode | UsePass | ReturnVisit | CorrectPass | Withdraw
    | ReversePayment | RecordRefund | BeginRefund | EndRefund | SettleAccount | LeaveOccurrence
    | JoinOccurrence | MarkRestored | MoveDay | CancelDay | RefundDay | VerifyEntry | CloseDraw | GiveUpBeacon
    | RevealDraw | RecordDispute | FixRound | ConfirmPublication | ChangeSeats | FollowEvent | RestoreVat
    | EndTicket
)  # fmt: skip

# Names in records, metrics and logs. Add new ones, but never change existing ones.
KINDS: dict[str, type[Command]] = {
    "create_event": CreateEvent,
    "change_event": ChangeEvent,
    "open_event": OpenEvent,
    "close_event": CloseEvent,
    "cancel_event": CancelEvent,
    "end_event": EndEvent,
    "register": Register,
    "confirm_hold": ConfirmHold,
    "extend_hold": ExtendHold,
    "release_hold": ReleaseHold,
    "expire_hold": ExpireHold,
    "cancel": Cancel,
    "move": Move,
    "transfer": Transfer,
    "change_answers": ChangeAnswers,
    "check_in": CheckIn,
    "erase_person": ErasePerson,
    "continue_promotions": ContinuePromotions,
    "adopt_rules": AdoptRules,
    "remind": Remind,
    "remove_attendee": RemoveAttendee,
    "attribute_key": AttributeKey,
    "choose_addon": ChooseAddOn,
    "record_payment": RecordPayment,
    "correct_time": CorrectTime,
    "correct_hold": CorrectHold,
    "question_payment": QuestionPayment,
    "open_payment": OpenPayment,
    "close_payment": ClosePayment,
    "add_ticket": AddTicket,
    "delete_event": DeleteEvent,
    "return_money": ReturnMoney,
    "issue_invoice": IssueInvoice,
    "end_practice": EndTestMode,
    "use_card": UsePass,
    "return_visit": ReturnVisit,
    "correct_card": CorrectPass,
    "withdraw": Withdraw,
    "reverse_payment": ReversePayment,
    "record_refund": RecordRefund,
    "begin_refund": BeginRefund,
    "end_refund": EndRefund,
    "settle_account": SettleAccount,
    "leave_occurrence": LeaveOccurrence,
    "join_occurrence": JoinOccurrence,
    "mark_restored": MarkRestored,
    "approve": Approve,
    "decline": Decline,
    "move_day": MoveDay,
    "cancel_day": CancelDay,
    "refund_day": RefundDay,
    "verify_entry": VerifyEntry,
    "close_draw": CloseDraw,
    "give_up_beacon": GiveUpBeacon,
    "reveal_draw": RevealDraw,
    "record_dispute": RecordDispute,
    "fix_round": FixRound,
    "confirm_publication": ConfirmPublication,
    "change_spots": ChangeSeats,
    "follow_event": FollowEvent,
    "restore_vat": RestoreVat,
    "end_ticket": EndTicket,
}
KIND_OF: dict[type[Command], str] = {command: kind for kind, command in KINDS.items()}


@dataclass(slots=True)
class Envelope:
    """A command with its id, sender and request context."""

    id: str
    organizer: str
    event: str
    """The event id; empty for `create_event`, `adopt_rules` and `correct_time`."""
    body: Command
    actor: Actor
    stamp_ms: int | None
    """The clock of the service that accepted the request. See `decider.log_time` for its effect."""
    fingerprint: str
    """The keyed hash of the request body, which detects an idempotency key reused for another request."""
    holder: int | None = None
    """The transfer counter in the registrant's link. Each ticket transfer raises it and voids older links."""
    version: int | None = None
    """The registration version that the request was based on."""
    ticket_number: int | None = None
    """The ticket number, if the link covers only one ticket and its add-ons. `holder` is then per ticket."""

    @property
    def kind(self) -> str:
        """The command's name in records."""
        return KIND_OF[type(self.body)]

    @property
    def payload(self) -> EncryptedPayload | None:
        """The encrypted personal data in the command."""
        return getattr(self.body, "payload", None)

    @property
    def person(self) -> str | None:
        """The keyed e-mail hash of the person concerned, if the command contains it."""
        return getattr(self.body, "person", None)
