"""Admin actions: the queue through which other services ask the notification service to do something.

For example, an organizer asks for a test webhook. The API appends an `AdminAction` of the kind `PING` to
`AdminActions`. The notification service reads the actions in order, and applies each to the delivery queue
through `ActionExecutor` (see `services/notification/admin_actions.py`).

A notice is an entry of the delivery queue: one mail or webhook to one recipient. A held notice may already
have been sent, and waits for an operator's decision. A direct mail, such as a sign-in link, is rendered by
its sender and travels inside its action. All kinds of action share one stored record, so `AdminActionKind`
says what the fields mean for each kind.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Protocol

from veltrix.domain.circuit_breakers import Target
from veltrix.domain.identifiers import notice_id
from veltrix.domain.mail.budget import Usage
from veltrix.domain.mail.spec import MESSAGES
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import WEBHOOK, Notice, NoticeFilter, NoticeStatus

REPLAYABLE_STATUSES: Final = frozenset(
    {NoticeStatus.ACCEPTED, NoticeStatus.REFUSED, NoticeStatus.DEAD, NoticeStatus.UNKNOWN}
)
"""The statuses of the notices that a `REPLAY` action sends again, unless its filter selects others."""
DIRECT_RECIPIENT: Final = "test"
"""The placeholder in `Notice.recipient` of every direct mail. The real address is in the encrypted mail."""
BY_DELETION: Final = "deletion"
"""The `by` of a `DROP` action that also deletes the spool's files of its mails."""


def ping_id(action: AdminAction) -> str:
    """Return the id of the notice that a stored ping or webhook action sends to its endpoint."""
    return notice_id(ACTION_PARTITION, action.seq, action.target, WEBHOOK, action.created_ms)


def direct_mail_id(seq: int, channel: str) -> str:
    """Return the id of the notice that sends the mail of the `DIRECT_MAIL` action number `seq`."""
    return notice_id(ACTION_PARTITION, seq, DIRECT_RECIPIENT, channel)


class AdminActionKind(StrEnum):
    """The kind of an admin action, which determines how the fields of `AdminAction` are used."""

    REPLAY = "replay"
    """Send the finished notices that `wanted` selects again, under the same ids.

    If `target` is set, the action reports a temporary bounce, which `target` describes. The mails in
    `wanted.ids` are then retried later.
    """
    RELEASE = "release"
    """Send held notices."""
    DROP = "drop"
    """Give up on held notices without sending them.

    If `target` is set, the action also reports a permanent bounce, which `target` describes. The mails in
    `wanted.ids` are then marked as refused. See also `BY_DELETION`.
    """
    PING = "ping"
    """Post a test webhook to an endpoint."""
    ENABLE = "enable"
    """Resume deliveries to the endpoint or mail server `target`, which was disabled or paused by failures."""
    UNBOUNCE = "unbounce"
    """Clear the bounce status of `addresses`."""
    DIRECT_MAIL = "test_mail"  # the stored name, from when only test mails were sent this way
    """Send the mail in `payload`.

    `addresses` holds the recipient's hash, if it was stored, and `wanted.registration` identifies the order's
    mail thread.
    """
    TICKETS = "tickets"
    """Send the people in `addresses` all their tickets for the event in `wanted`."""
    MESSAGE = "message"
    """A step in sending an organizer's message to attendees.

    The first action has no `target`, and stores the encrypted `MessageContent` in `payload`. Each later
    action adds a batch of recipients: `target` is the first action's number, `addresses` lists the
    recipients, and `wanted.ids` lists their registrations in the same order. For news, `wanted` has no
    event, and lists the recipients' sources instead (`news.py`).
    """
    WEBHOOK = "webhook"
    """Post the `RecordChange` in `payload` to an endpoint."""


@dataclass(frozen=True, slots=True)
class PresentedEvent:
    """An upcoming event as news shows it."""

    url: str
    title: str
    when: str
    venue: str
    event: str = ""


@dataclass(frozen=True, slots=True)
class MessageText:
    """An organizer's message in one language (BCP 47). The texts may use the variables of mail templates."""

    locale: str
    subject: str
    text: str
    events: tuple[PresentedEvent, ...] = ()


@dataclass(frozen=True, slots=True)
class MessageContent:
    """An organizer's message in all its languages. It is not sent after `expires_ms`, unless that is 0."""

    texts: tuple[MessageText, ...]
    expires_ms: int = 0
    category: str = MESSAGES
    """What its recipients unsubscribe from."""


@dataclass(frozen=True, slots=True)
class AdminAction:
    """A queued task for the notification service."""

    kind: AdminActionKind
    organizer: str
    created_ms: int
    wanted: NoticeFilter | None = None
    """The filter for the affected notices. A replay without ids or statuses uses `REPLAYABLE_STATUSES`."""
    target: str = ""
    """An endpoint id or channel name, unless `AdminActionKind` says otherwise."""
    addresses: tuple[str, ...] = ()
    """Hashes of e-mail addresses."""
    payload: bytes = b""
    by: str = ""
    """The API key's id, or the hashed address of the attendee who requested a mail to someone else."""
    seq: int = 0
    """The sequence number assigned by `add_action`, gapless from 1."""
    request: str = ""
    """The id of the HTTP request, used to deduplicate retries."""


class AdminActions(Protocol):
    """The stored queue of admin actions. It is append-only, except that payloads can be cleared."""

    async def add_action(self, action: AdminAction) -> int:
        """Append an action; returns its sequence number when it is durable.

        If there is an action with the same `request` (not ""), nothing is appended and its number is
        returned.
        """
        ...

    async def add_actions(self, actions: Sequence[AdminAction]) -> list[int]:
        """Append several actions in one transaction, each as `add_action` does."""
        ...

    async def actions(self, after_seq: int, limit: int) -> list[AdminAction]:
        """Return actions with a greater number, in order. An action never appears before those with lower
        numbers."""
        ...

    async def direct_mails(self, organizer: str, addresses: Sequence[str]) -> list[AdminAction]:
        """Return the direct mails that `forget_mails` would empty, in order."""
        ...

    async def forget_mails(self, organizer: str, addresses: Sequence[str]) -> None:
        """Clear the `payload` of an organizer's direct mails that were sent to or requested by these
        addresses.

        The actions themselves stay. The address "" selects test mails that have no `addresses`. It does not
        select mails to team members, which have a `target`.
        """
        ...

    async def forget_payload(self, seq: int) -> None:
        """Clear the `payload` of one action, so that its message is sent to no further recipient."""
        ...


@dataclass(frozen=True, slots=True)
class Progress:
    """How far the admin actions have been carried out.

    The actions up to number `seq` are complete. An action that affects many notices runs in pages, and
    `place` is the position of the notice that the next action has reached.
    """

    seq: int = 0
    place: int = 0


class ActionProgress(Protocol):
    """Read-only access to the progress of admin actions."""

    async def progress(self) -> Progress:
        """Return how far actions are carried out."""
        ...


class ActionExecutor(ActionProgress, Protocol):
    """Applies admin actions to the notice store. Only the notification service uses it."""

    async def carry_out(
        self, action: AdminAction, at: Progress, now_ms: int, notices: Sequence[Notice] = ()
    ) -> Progress:
        """Carry out the action after `at.seq`, store `notices`, and return the new progress.

        All of this is one transaction. An action that affects many notices handles the next
        `limits.ACTION_PAGE` of them. It changes only notices of facts up to the action's time, and never
        suppressed ones. A reopened notice gets all attempts of its retry schedule again.

        Raises `Fenced` if the stored progress is not `at`, because another process carries out the action.
        """
        ...

    async def rewind(self, at: Progress, seq: int) -> bool:
        """Move the progress back to the action `seq`. Return False if the progress is no longer `at`.

        This is needed after the actions were restored from a backup: the restored actions were all executed,
        but new actions will reuse the numbers after `seq`.
        """
        ...

    async def reroute(self, organizer: str, *, own_account: bool) -> int:
        """Set `own_account` of an organizer's open notices that may use an account; returns how many
        changed."""
        ...

    async def change_mail_usage(self, target: str, usage: Usage, version: int) -> bool:
        """Store a target's mail usage and increment its version, if that is still `version`; else return
        False.
        """
        ...

    async def resume(self, target: str, now_ms: int) -> None:
        """Make the target's pending notices due now, except for follow-ups that were never claimed."""
        ...

    async def mark_returned(self, notice: str, detail: str, due_ms: int | None = None) -> None:
        """Mark an accepted or in-flight notice as refused because its mail bounced.

        A notice with another status does not change. A bounce can arrive before the attempt's result, which
        is then ignored. With `due_ms`, the notice becomes pending instead, and its retry schedule restarts.
        """
        ...

    async def change_target(self, target: Target) -> bool:
        """Record a target and increase its version, if the stored version is `target.version` (0: not
        stored); else return False."""
        ...
