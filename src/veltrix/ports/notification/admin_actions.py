"""Admin actions: queued tasks for the notification service, such as resending notices or pinging an endpoint.

A notice is one mail or webhook to one recipient.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Protocol

from veltrix.domain.circuit_breakers import Target
from veltrix.domain.identifiers import notice_id
from veltrix.domain.mail.budget import Usage
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import WEBHOOK, Notice, NoticeStatus, Wanted

REPLAYED: Final = frozenset(
    {NoticeStatus.ACCEPTED, NoticeStatus.REFUSED, NoticeStatus.DEAD, NoticeStatus.UNKNOWN}
)
"""The statuses that a replay reopens by default."""
DIRECT_RECIPIENT: Final = "test"
"""The stored recipient of the notices of all direct mails."""


def ping_id(seq: int, endpoint: str) -> str:
    """The id of the notice that the ping or webhook action `seq` sends to an endpoint."""
    return notice_id(ACTION_PARTITION, seq, endpoint, WEBHOOK)


def direct_mail_id(seq: int, channel: str) -> str:
    """The id of the notice that sends the mail of the `test_mail` action `seq`."""
    return notice_id(ACTION_PARTITION, seq, DIRECT_RECIPIENT, channel)


class AdminActionKind(StrEnum):
    """What an operator asks notification to do.

    `replay` opens finished notices again (each keeps its id). `release` sends what is held, `drop` suppresses
    it. `ping` posts a test to an endpoint. `enable` resets a target that is disabled or whose breaker is
    open. `unbounce` forgets that addresses bounced. `test_mail` sends the mail in `payload`; `addresses` has
    the hash of its recipient, if it is of a later release than 0.1, and `wanted.registration` the thread of
    the order that it is about. `tickets` sends the people in `addresses` all their tickets of the event in
    `wanted`. `webhook` posts the `RecordChange` in `payload` to an endpoint.

    `drop` with a `target` also gives up one accepted mail, which has bounced; `target` is its new detail.
    `replay` with a `target` retries such a mail later.

    `message` without a `target` begins a message to people of an event; `payload` is its sealed
    `MessageContent`. With the number of that action as `target`, it sends the message to the people in
    `addresses`, each by the registration at the same place in `wanted.ids`.
    """

    REPLAY = "replay"
    RELEASE = "release"
    DROP = "drop"
    PING = "ping"
    ENABLE = "enable"
    UNBOUNCE = "unbounce"
    DIRECT_MAIL = "test_mail"  # the stored name, from when only test mails were sent this way
    TICKETS = "tickets"
    MESSAGE = "message"
    WEBHOOK = "webhook"


@dataclass(frozen=True, slots=True)
class MessageText:
    """What a message says in one language (BCP 47), with the variables of mail templates."""

    locale: str
    subject: str
    text: str


@dataclass(frozen=True, slots=True)
class MessageContent:
    """A message. It is not sent after `expires_ms`; 0 is never."""

    texts: tuple[MessageText, ...]
    expires_ms: int = 0


@dataclass(frozen=True, slots=True)
class AdminAction:
    """A request of an operator to notification. `add_action` sets `seq`, gapless from 1.

    `wanted` selects the notices. A replay without ids and statuses takes those that are accepted, refused,
    dead or unknown. `target`: an endpoint's id or a channel's name; `addresses`: hashes; `by`: the API key's
    id, or the hashed address of the attendee who asked for a mail to another one.
    `request`: the id of the HTTP request, so that repeating it does not repeat the action.
    """

    kind: AdminActionKind
    organizer: str
    created_ms: int
    wanted: Wanted | None = None
    target: str = ""
    addresses: tuple[str, ...] = ()
    payload: bytes = b""
    by: str = ""
    seq: int = 0
    request: str = ""


class AdminActions(Protocol):
    """Admin actions; append-only, except that payloads are emptied."""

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
        """Actions with a greater number, in order. An action never appears before those with lower
        numbers."""
        ...

    async def direct_mails(self, organizer: str, addresses: Sequence[str]) -> list[AdminAction]:
        """The direct mails that `forget_mails` would empty, in order."""
        ...

    async def forget_mails(self, organizer: str, addresses: Sequence[str]) -> None:
        """Empty `payload` in an organizer's direct mails to or `by` these addresses; the actions stay.

        The address "" stands for test mails without `addresses`, but not for those with a `target`, which are
        mails to members.
        """
        ...

    async def forget_payload(self, seq: int) -> None:
        """Empty `payload` in one action, so that a message is sent to nobody any more."""
        ...


@dataclass(frozen=True, slots=True)
class Progress:
    """How far actions are carried out: all up to `seq`, and of the next one the notices up to `place`."""

    seq: int = 0
    place: int = 0


class ActionProgress(Protocol):
    """Read-only access to the progress of admin actions."""

    async def progress(self) -> Progress:
        """How far actions are carried out."""
        ...


class ActionExecutor(ActionProgress, Protocol):
    """Applies admin actions to the notice store. Only the notification service uses it."""

    async def carry_out(
        self, action: AdminAction, at: Progress, now_ms: int, notices: Sequence[Notice] = ()
    ) -> Progress:
        """Carry out the action after `at.seq`, record `notices` with it and move the progress, in one
        transaction.

        An action for many notices takes the next `limits.ACTION_PAGE` of them. Returns the new progress. Only
        notices of facts up to the action's time change, and suppressed ones never. A notice that is opened
        again gets all attempts of its schedule. Raises `Fenced` if the progress is not `at`, because another
        process carries it out.
        """
        ...

    async def rewind(self, at: Progress, seq: int) -> bool:
        """Continue after the action `seq`, if the progress is `at`; else return False. For actions that were
        restored from an older state: all that exist were carried out, the next ones were not."""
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
        """Change a notice to refused if it is accepted or being attempted: a bounce can arrive before the
        result of its attempt, which is then ignored. Any other stays as it is. With `due_ms`, the notice
        becomes pending instead, with all attempts of its schedule."""
        ...

    async def change_target(self, target: Target) -> bool:
        """Record a target and increase its version, if the stored version is `target.version` (0: not
        stored); else return False."""
        ...
