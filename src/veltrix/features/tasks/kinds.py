"""Defines the tasks on an organizer's to-do list, and how each kind is shown and announced.

Tasks are computed from the current state, such as owed refunds or bounced mails. A task disappears with its
cause, and cannot be closed by hand.

To add a kind:

1. Add a row to `TaskKind`, and the texts `console/tasks/KIND/text` and `console/tasks/KIND/link`. The texts
   also go to chats, so they must name no attendee.
2. Return a `Task` while its cause exists: in `event_tasks.py` if that takes a query for each event, and
   otherwise in `organization_tasks.py`. Use `Task.from_cases` if each new case should be notified.
3. Cause and remove the task in `tests/support/tasks/causes.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from typing import Final, Self

import msgspec

from veltrix.domain import limits
from veltrix.features.payments.online.provider_limits import UnpayablePrice, describe_refusal
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.ports.access import ApiKey
from veltrix.ports.members import Role

_TASK_LINKED_ORDERS_MAX: Final = 40
"""The most order ids in a task's link, which must fit into a chat message."""
_TASK_REMINDER_MS: Final = 2 * 86_400_000
"""How long before a task's deadline a reminder is sent."""

PAYMENT_ACCOUNT_PAGE: Final = "/console/payment-account"
RESTORE_PAGE: Final = "/console/restore"
_MAIL_ACCOUNT_PAGE: Final = "/console/mail-account"


class Notify(Enum):
    ALWAYS = auto()
    BY_WEBHOOK = auto()
    """Notify only by webhook, because a mail about broken mail would arrive after the repair."""
    NEVER = auto()
    """Do not notify, because the organizer has chosen this state."""


@dataclass(frozen=True, slots=True)
class TaskSpec:
    """How a kind of task is shown and announced."""

    path: str
    """The page that resolves the task, relative to the event unless it begins with `/console`."""
    role: Role = Role.MANAGER
    """The lowest role that can resolve the task."""
    urgent: bool = False
    notify: Notify = Notify.ALWAYS
    detail: Callable[[Task, Formatter], str] | None = None
    """Formats the variable part of the task's text, such as an amount, from `Task.values`."""
    visible_to_all: bool = False
    """Whether members who are limited to single events see the task, although it has no event."""


def _stalled_work_name(task: Task, fmt: Formatter) -> str:
    """Translate the name of the delayed work. `values` holds its two keys in the text catalogue."""
    group, name = task.values
    return str(texts(fmt.language, "console")["jobs"][group].get(name, name))


def _balance(task: Task, fmt: Formatter) -> str:
    provider, currency = task.values
    return f"{fmt.money(task.amount_minor, currency)} ({provider.capitalize()})"


def _backup_time(task: Task, fmt: Formatter) -> str:
    time, zone = task.values
    return fmt.when(time, zone, short=True)


def _lost_period(task: Task, fmt: Formatter) -> str:
    *times, zone = task.values
    return " – ".join(fmt.when(time, zone, short=True) for time in times)


def _refused_price_text(task: Task, fmt: Formatter) -> str:
    provider, reason, currency, limit_minor = task.values
    return describe_refusal(
        provider, UnpayablePrice(reason, task.amount_minor, currency, int(limit_minor)), fmt
    )


def _unsupported_pair_remedy(task: Task, fmt: Formatter) -> str:
    return str(texts(fmt.language, "faults")[task.values[0]]["remedy"])


def _erasure_day(task: Task, fmt: Formatter) -> str:
    return fmt.day(task.values[0])


def _ending_link(task: Task, fmt: Formatter) -> str:
    _, title, ends_at, zone = task.values
    return f"{title} · {fmt.day(ends_at, zone)}"


def _series_title(task: Task, _fmt: Formatter) -> str:
    _, title = task.values
    return title


def _more_or_less(minor: int, currency: str, fmt: Formatter) -> str:
    words = texts(fmt.language, "console")["difference"]
    return str(words["less" if minor < 0 else "more"].format(amount=fmt.money(abs(minor), currency)))


def _vat_difference(task: Task, fmt: Formatter) -> str:
    return _more_or_less(task.amount_minor, task.values[0], fmt)


def _repaired_amounts(task: Task, fmt: Formatter) -> str:
    """Say by how much a repair has changed the VAT in the event's report, and in the accounting books."""
    currency, books_minor = task.values
    words = texts(fmt.language, "console")["tasks"][task.kind]
    amounts = {"report": task.amount_minor, "books": int(books_minor)}
    return fmt.comma.join(
        words[name].format(amount=_more_or_less(minor, currency, fmt))
        for name, minor in amounts.items()
        if minor
    )


_BROKEN_MAIL: Final = TaskSpec(
    _MAIL_ACCOUNT_PAGE, Role.OWNER, urgent=True, notify=Notify.BY_WEBHOOK, visible_to_all=True
)


class TaskKind(StrEnum):
    """What a task is about. Later releases add kinds."""

    spec: TaskSpec

    def __new__(cls, value: str, spec: TaskSpec) -> Self:
        kind = str.__new__(cls, value)
        kind._value_, kind.spec = value, spec
        return kind

    # Each member is a pair of its name in the API, which becomes its value, and its `spec`.
    MAIL_NOT_SET_UP = "mail_not_set_up", _BROKEN_MAIL
    MAIL_FAILING = "mail_failing", _BROKEN_MAIL
    # The mail server has not accepted some mails yet.
    MAIL_DEFERRED = "mail_deferred", TaskSpec(_MAIL_ACCOUNT_PAGE, notify=Notify.BY_WEBHOOK)
    MAIL_OVER_LIMIT = "mail_over_limit", TaskSpec(_MAIL_ACCOUNT_PAGE, urgent=True)
    # People still lack the tickets that could not be mailed before mail was set up.
    MAIL_WAITING = "mail_waiting", TaskSpec(_MAIL_ACCOUNT_PAGE, urgent=True)
    RETURNED_MAILS = "returned_mails", TaskSpec("/people?mail=returned", urgent=True)
    RETURNED_INVITATIONS = "returned_invitations", TaskSpec("/invitations?delivery=undeliverable")
    # The inbox cannot be read, so bounces go unnoticed.
    INBOX_FAILING = "inbox_failing", TaskSpec(_MAIL_ACCOUNT_PAGE, Role.OWNER)
    WEBHOOKS_DISABLED = "webhooks_disabled", TaskSpec("/console/webhooks")
    # A batch of people whose names have expired will be erased.
    NAMES_EXPIRING = "names_expiring", TaskSpec("/console/name-expiry/people", detail=_erasure_day)
    # Background work is delayed.
    STALLED = "stalled", TaskSpec("/people", urgent=True, detail=_stalled_work_name)

    POSTPONED = "postponed", TaskSpec("/settings/time?from=overview", notify=Notify.NEVER)
    # Scheduled messages have moved into the past with their event.
    MISSED_MESSAGES = "missed_messages", TaskSpec("/messages")
    # A cancellation has returned visits to passes, and no date is left for using them.
    UNUSABLE_PASSES = "unusable_passes", TaskSpec("/people")
    INACTIVE_CODES = "inactive_codes", TaskSpec("/activate-codes", urgent=True)
    REPAIRED_CODES = "repaired_codes", TaskSpec("/tickets")
    # All remaining ticket types need a code, and their codes have expired.
    CODES_EXPIRED = "codes_expired", TaskSpec("/tickets", urgent=True)
    # Applications for tickets await approval.
    APPLICATIONS = "applications", TaskSpec("/guests")
    # Tickets have no time slot.
    MISSING_SLOTS = "missing_slots", TaskSpec("/people?pending=slot")
    CANCELLED_DAY_TICKETS = "cancelled_day_tickets", TaskSpec("/people?pending=cancelled_day", urgent=True)
    # Two of the event's settings do not work together.
    UNSUPPORTED_PAIR = "unsupported_pair", TaskSpec("/tickets", detail=_unsupported_pair_remedy)
    # Too few tickets are on sale to fill the time slots, or the seating plan.
    UNSELLABLE_SLOTS = "unsellable_slots", TaskSpec("/tickets")
    UNSELLABLE_SEATS = "unsellable_seats", TaskSpec("/seating")
    # A group ticket admits more people than any of its time slots takes.
    OVERSIZED_TICKETS = "oversized_tickets", TaskSpec("/slots")
    # The smallest group of a private room exceeds what one order may have.
    UNBOOKABLE_ROOMS = "unbookable_rooms", TaskSpec("/slots")
    # Ticket types are on none of the event's check-in lists.
    NO_ENTRANCE = "no_entrance", TaskSpec("/door")
    # The helpers' link for all dates of a series ends soon, and the series goes on.
    DOOR_LINK_ENDING = "door_link_ending", TaskSpec("/console", detail=_ending_link)
    # Unpaid orders look suspicious, and may need to be released.
    SUSPICIOUS = "suspicious", TaskSpec("/people?suspicious=true")
    # Orders were refused because one address or network has too many unpaid tickets.
    TURNED_AWAY = "turned_away", TaskSpec("/settings/unpaid")
    # Tickets lack an answer that their type requires, as after a change of type through the API.
    MISSING_ANSWERS = "missing_answers", TaskSpec("/people")
    MISSING_FILES = "missing_files", TaskSpec("/answer-files")
    # A stored booking has one tick for dates that word the consent differently.
    UNSEEN_CONSENTS = "unseen_consents", TaskSpec("/console", detail=_series_title)
    UPLOADS_FULL = "uploads_full", TaskSpec("/answer-files", urgent=True)
    # A draw still waits for its public source of randomness, the beacon.
    BEACON_OVERDUE = "beacon_overdue", TaskSpec("/give-up-beacon", urgent=True)
    # The operator has not set up access to the beacon.
    NO_RELAYS = "no_relays", TaskSpec("", urgent=True)

    REFUNDS = "refunds", TaskSpec("/people?payment=refund_owed")
    # Paid orders of a cancelled event have not been refunded yet.
    MONEY_KEPT = "money_kept", TaskSpec("/actions?action=return_money")
    FAILED_REFUNDS = "failed_refunds", TaskSpec("/payments", urgent=True)
    DISPUTES = "disputes", TaskSpec("/payments", urgent=True)
    LOST_DISPUTES = "lost_disputes", TaskSpec("/payments")
    # The balance at the payment provider is too low for the waiting refunds.
    TOP_UP = "top_up", TaskSpec("/payments/online", urgent=True, detail=_balance)
    # Waiting refunds would return money that banks have already charged back.
    STOP_REFUNDS = "stop_refunds", TaskSpec("/payments/online", urgent=True, detail=_balance)
    # Unpaid holds expire within a day, so a bank statement should be imported.
    TRANSFERS_DUE = "transfers_due", TaskSpec("/payments/files", urgent=True)
    TRANSFERS_OVERDUE = "transfers_overdue", TaskSpec("/people?pending=transfer", urgent=True)
    # Held orders are underpaid.
    SHORTFALLS = "shortfalls", TaskSpec("/people?pending=shortfall")
    # Orders that were paid outside Veltrix need a refund.
    REFUNDS_ELSEWHERE = "refunds_elsewhere", TaskSpec("/people?pending=refund_elsewhere")
    # Orders were paid partly with a test card, and partly with real money.
    MIXED_MONEY = "mixed_money", TaskSpec("/people?pending=mixed_money")
    # Bank transfers arrived without a payment reference.
    NO_REFERENCE = "no_reference", TaskSpec("/payments")
    UNCLEAR_PAYMENTS = "unclear_payments", TaskSpec("/payments")
    # The provider has payments or refunds that Veltrix cannot account for.
    UNACCOUNTED = "unaccounted", TaskSpec("/console/finances/unaccounted")

    # An event offers online payment, but no payment provider is connected.
    NO_ACCOUNT = "no_account", TaskSpec(PAYMENT_ACCOUNT_PAGE, Role.OWNER, urgent=True)
    REFUSED_WEBHOOKS = "refused_webhooks", TaskSpec(PAYMENT_ACCOUNT_PAGE, Role.OWNER, urgent=True)
    DISPUTES_UNREADABLE = "disputes_unreadable", TaskSpec(PAYMENT_ACCOUNT_PAGE, Role.OWNER)
    BALANCE_UNREADABLE = "balance_unreadable", TaskSpec(f"{PAYMENT_ACCOUNT_PAGE}/check", Role.OWNER)
    # The provider refused to start the last online payment.
    NOT_OPENED = "not_opened", TaskSpec("/payments/online")
    REFUSED_PRICE = "refused_price", TaskSpec("/tickets", urgent=True, detail=_refused_price_text)
    # It is too late to pay by bank transfer, and there is no other payment method.
    TRANSFERS_ENDED = "transfers_ended", TaskSpec("/settings#payment", urgent=True)
    # The organizer issues invoices with VAT, but no priced ticket type has a rate.
    NO_VAT = "no_vat", TaskSpec("/vat", Role.OWNER, urgent=True)
    # The update has repaired lost VAT rates, and found invoices with wrong rates.
    REPAIRED_VAT = "repaired_vat", TaskSpec("/reports", detail=_repaired_amounts)
    WRONG_INVOICES = "wrong_invoices", TaskSpec("/reissue-invoices", urgent=True, detail=_vat_difference)
    # Test mode is on.
    TEST_MODE = "practice", TaskSpec(PAYMENT_ACCOUNT_PAGE, Role.OWNER, notify=Notify.NEVER)
    # The provider's key is a test key: nobody pays, but the tickets are valid.
    TEST_ACCOUNT = "test_account", TaskSpec(PAYMENT_ACCOUNT_PAGE, Role.OWNER, notify=Notify.NEVER)

    # The remaining kinds follow the restore of a backup, which loses the changes made since the backup.
    RESTORED = "restored", TaskSpec(RESTORE_PAGE, urgent=True, detail=_lost_period)
    # Reserved seats whose sale was lost may be sold a second time.
    RESOLD_SEATS = "resold_seats", TaskSpec(RESTORE_PAGE)
    PAUSED_SALES = "paused_sales", TaskSpec(RESTORE_PAGE, urgent=True)
    PAUSED_DRAW = "paused_draw", TaskSpec(RESTORE_PAGE, urgent=True)
    STATEMENTS_DUE = "statements_due", TaskSpec("/payments/files", urgent=True, detail=_backup_time)
    INVOICES_LOST = "invoices_lost", TaskSpec("/console/finances", detail=_backup_time)
    LOST_ADDRESSES = "lost_addresses", TaskSpec("/people")
    WITHHELD_INVOICES = "withheld_invoices", TaskSpec("/people?pending=withheld_invoice")
    UNCONFIRMED_REFUNDS = "unconfirmed_refunds", TaskSpec("/payments/refunds", urgent=True)


class Task(msgspec.Struct, frozen=True, omit_defaults=True):
    """A to-do item that groups all cases of one kind, such as all owed refunds of an event."""

    kind: TaskKind
    event: str = ""
    """The event's id; empty if the task concerns the whole organization."""
    count: int = 1
    """The number of cases. Tasks with a count of 0 are not listed."""
    cases: tuple[str, ...] = ()
    """The ids of the cases, if each new case should trigger a notification."""
    deadline_ms: int = 0
    values: tuple[str, ...] = ()
    """Arguments for `TaskSpec.detail`. They also distinguish several tasks of the same kind."""
    amount_minor: int = 0
    path: str = ""
    """The page that resolves the task, if it differs from `TaskSpec.path`."""
    refunds_of: frozenset[str] = frozenset()
    """The ids of the registrations whose refunds this task covers."""

    @classmethod
    def from_cases(cls, kind: TaskKind, event: str, cases: Sequence[str], deadline_ms: int = 0) -> Self:
        """Create a task from the ids of its cases, newest first."""
        return cls(kind, event, len(cases), tuple(cases[: limits.TASK_CASES_MAX]), deadline_ms)

    @property
    def id(self) -> str:
        return "/".join(filter(None, (self.kind, self.event, *self.values)))

    def linked_to_orders(self) -> Self:
        """Return the task with a link to the orders that are its cases."""
        linked_ids = ",".join(self.cases[:_TASK_LINKED_ORDERS_MAX])
        return msgspec.structs.replace(self, path=f"/people?registrations={linked_ids}")

    def is_near_deadline(self, now_ms: int) -> bool:
        return 0 < self.deadline_ms - now_ms <= _TASK_REMINDER_MS

    def is_visible(self, key: ApiKey) -> bool:
        return key.can_access_event(self.event) or self.kind.spec.visible_to_all
