"""The result of a command: accepted with facts, or refused for one of a list of reasons.

Commands are read as records from a log, and one `Decision` is stored for each log offset.

To add a refusal:

1. Add it to `Refusal`, and its HTTP status to `foundation/web/problem_codes.py`.
2. Add the texts `problems/CODE/title` and `problems/CODE/detail`, and a row to `docs/api/problems.md`.
3. List it in the `problems` of each operation that may return it.
4. Add a case to `tests/fast/domain/test_precedence.py` and `tests/fast/foundation/web/test_problems.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from veltrix.domain.facts import Fact


class Refusal(StrEnum):
    """Why a command was refused. If several reasons apply, the first in this order is given."""

    # the record itself
    OVERSIZED = "oversized"
    UNKNOWN_VERSION = "unknown_version"
    MALFORMED = "malformed"
    QUARANTINED = "quarantined"
    # the event
    UNKNOWN_EVENT = "unknown_event"
    SLUG_TAKEN = "slug_taken"
    VERSION_CONFLICT = "version_conflict"
    EVENT_CANCELLED = "event_cancelled"
    EVENT_ENDED = "event_ended"
    EVENT_POSTPONED = "event_postponed"
    INVALID_CHANGE = "invalid_change"
    NOT_OPEN = "not_open"
    NOT_ENDED_YET = "not_ended_yet"
    NOT_DELETABLE = "not_deletable"
    DRAW_NOT_DUE = "draw_not_due"
    WINDOW_NOT_OPEN_YET = "window_not_open_yet"
    WINDOW_OVER = "window_over"
    # permission
    ACCESS_CODE_REQUIRED = "access_code_required"
    ACCESS_CODE_INVALID = "access_code_invalid"
    ACCESS_CODE_USED_UP = "access_code_used_up"
    NOT_INVITED = "not_invited"
    INVITATION_USED = "invitation_used"
    # the registration
    UNKNOWN_REGISTRATION = "unknown_registration"
    LINK_REPLACED = "link_replaced"
    NOT_ACTIVE = "not_active"
    NOT_APPLIED = "not_applied"
    NOT_HELD = "not_held"
    HOLD_NOT_DUE = "hold_not_due"
    ORGANIZER_MUST_CONFIRM = "organizer_must_confirm"
    ORGANIZER_MUST_CHANGE = "organizer_must_change"
    UNKNOWN_TICKET = "unknown_seat"
    TICKET_CHECKED_IN = "seat_checked_in"
    TICKET_REPLACED = "ticket_replaced"
    TEST_MODE_TICKET = "practice_ticket"
    NOT_CONFIRMED = "not_confirmed"
    PASS_USED_UP = "card_used_up"  # noqa: S105 - not a password
    REFUND_IN_PROGRESS = "refund_in_progress"
    NOT_ON_LIST = "not_on_list"
    LIST_NOT_OPEN = "list_not_open"
    ALREADY_CHECKED_IN = "already_checked_in"
    NOT_CHECKED_IN = "not_checked_in"
    # the request
    FORM_VERSION_OUTDATED = "form_version_outdated"
    UNKNOWN_TICKET_TYPE = "unknown_category"
    TICKET_TYPE_NOT_ON_SALE = "category_not_on_sale"
    PARTY_TOO_LARGE = "party_too_large"
    SLOT_NOT_OFFERED = "slot_not_offered"
    ADDON_NOT_ALLOWED = "addon_not_allowed"
    PRICE_REFUSED = "price_refused"
    PAYMENT_REFUSED = "payment_refused"
    MEMBERSHIP_REQUIRED = "membership_required"
    TICKETS_PER_MEMBER = "seats_per_member"
    ALREADY_ENTERED = "already_entered"
    ALREADY_REGISTERED = "already_registered"
    TICKETS_PER_PERSON = "seats_per_person"
    # free seats
    DRAW_HAS_PRIORITY = "draw_has_priority"
    FULL = "full"
    WAITLIST_FULL = "waitlist_full"
    # unpaid seats
    MAILBOX_UNPAID = "mailbox_unpaid"
    NETWORK_UNPAID = "network_unpaid"
    # what an otherwise valid command would do to a draw
    ENTRY_LOCKED = "entry_locked"
    # a change of reserved seats
    SEAT_NOT_OFFERED = "spot_not_offered"
    SEAT_TAKEN = "spot_taken"


UNPAID_REFUSALS: Final = (Refusal.MAILBOX_UNPAID, Refusal.NETWORK_UNPAID)
MEMBERSHIP_REFUSALS: Final = (Refusal.MEMBERSHIP_REQUIRED, Refusal.TICKETS_PER_MEMBER)
ENTRY_REFUSALS: Final = (
    Refusal.EVENT_ENDED,
    Refusal.NOT_OPEN,
    Refusal.WINDOW_NOT_OPEN_YET,
    Refusal.WINDOW_OVER,
    Refusal.TICKET_TYPE_NOT_ON_SALE,
    Refusal.ACCESS_CODE_INVALID,
    Refusal.ACCESS_CODE_USED_UP,
    Refusal.TICKETS_PER_MEMBER,
    Refusal.ALREADY_ENTERED,
    Refusal.ALREADY_REGISTERED,
    Refusal.TICKETS_PER_PERSON,
    Refusal.FULL,
    Refusal.WAITLIST_FULL,
)
"""The reasons for which a draw entry can be refused when its address is confirmed."""


class Outcome(StrEnum):
    """What happened to the record at an offset; every offset has exactly one outcome."""

    ACCEPTED = "accepted"
    """Led to facts, or needed no change."""
    REFUSED = "refused"
    """Was refused."""
    DUPLICATE = "duplicate"
    """Repeats an earlier command and gets its decision."""
    KEY_REUSED = "key_reused"
    """Is another request under a used Idempotency-Key."""
    QUARANTINED = "quarantined"
    """Could not be decided because of an error."""


KEY_SEPARATOR: Final = ","
"""Separates the key ids of a decision with several unused payloads."""


def split_keys(key_id: str | None) -> list[str]:
    """The key ids in `Decision.key_id`."""
    return key_id.split(KEY_SEPARATOR) if key_id else []


@dataclass(slots=True)
class StepResult:
    """The result of a single step: facts, or a refusal with its detail.

    `then` is the next step of the same decision, which needs the state after these facts.
    `preparation` is a fact that must precede the command's own facts.
    """

    facts: list[Fact] = field(default_factory=list)
    refusal: Refusal | None = None
    detail: str = ""
    then: Callable[[], StepResult] | None = None
    preparation: Fact | None = None


@dataclass(slots=True)
class Decision:
    """The stored result of the command at one offset of the log."""

    partition: int
    offset: int
    outcome: Outcome
    log_time_ms: int
    rules_version: int
    command: str = ""
    kind: str = ""
    refusal: Refusal | None = None
    detail: str = ""
    organizer: str = ""
    event: str = ""
    subject: str = ""
    """The id of the registration or event concerned; for a single transferred ticket, the new
    registration.
    """
    person: str | None = None
    key_id: str | None = None
    """The key of the command's encrypted payload, or of all payloads if not accepted (see `split_keys`)."""
    fingerprint: str = ""
    first_seq: int = 0
    """The sequence number of the decision's first fact."""
    facts: int = 0
    """The number of facts."""
    own_seq: int | None = None
    """The sequence number of the command's own first fact.

    Waitlist promotions may come before and after it.
    """
    original: int | None = None
    """The offset of the first decision, if the command id was decided before."""
