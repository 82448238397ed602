"""The webhook channel: posts queued messages (notices) to organizers' endpoints, signing each attempt anew.

A notice stores no body, only a `partition` and a number `seq` that say where to find its content:

- Usually that is a fact.
- A fact can imply finer changes, such as an issued invoice, to which endpoints subscribe separately. The
  notice's partition then also encodes which change is meant (`change_position`).
- In `ACTION_PARTITION`, `seq` is the number of an admin action: a ping, or a `RecordChange`, which reports on
  data that has no facts, such as the organizer's tasks.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

import msgspec

from veltrix.domain.facts import NumberedFact
from veltrix.formats.encoding.change_webhooks import (
    CHANGE_KINDS,
    RecordChange,
    changes_of,
    encode_fact_change,
    encode_record_change,
)
from veltrix.formats.encoding.encryption import DecryptionError, decrypt_secret
from veltrix.formats.encoding.id_ranges import IdRanges
from veltrix.formats.encoding.public_facts import encode_ping, encode_public_fact, is_public
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.channel import Attempt, SendOutcome, WebhookPost, WebhookTransport
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION, change_position
from veltrix.ports.notification.notices import ClaimedNotice, Notice, NoticeStatus
from veltrix.ports.notification.settings import (
    Endpoint,
    NotificationSettingsStore,
    OnUnknown,
    SigningSecret,
    WebhookFormat,
)
from veltrix.ports.system import Clock
from veltrix.services.notification.admin_actions import PING
from veltrix.services.notification.chat_messages import chat_message
from veltrix.services.notification.notice_data import NoticeDataLoader
from veltrix.services.notification.retry import WEBHOOK_SCHEDULE, Schedule
from veltrix.services.notification.sender import NoMessage, PreparedMessage


class Subscription(NamedTuple):
    """A match between an endpoint and a fact, or one of the fact's changes."""

    endpoint: Endpoint
    kind: str
    position: int = 0
    """0 for the fact itself, otherwise the 1-based index of the change."""


@dataclass(slots=True)
class WebhookEndpoints:
    """A copy of all endpoints and their secrets. `secret_key` decrypts the secrets.

    `refresh` asks the store for its revision, which is cheap, and reads the rest only if that changed. So an
    endpoint whose creation was acknowledged before a fact was decided is known when that fact is planned.
    """

    notification_settings: NotificationSettingsStore
    secret_key: bytes
    _revision: int = -1
    _by_id: dict[str, Endpoint] = field(default_factory=dict)
    _by_organizer: dict[str, list[Endpoint]] = field(default_factory=dict)
    _secrets: dict[str, list[SigningSecret]] = field(default_factory=dict)

    async def refresh(self) -> None:
        """Reload the endpoints and secrets if they changed. On a storage error, the cache stays as it is."""
        # Read first: the endpoints may be newer than this revision, but never older.
        revision = await self.notification_settings.revision()
        if revision == self._revision:
            return
        endpoints = await self.notification_settings.endpoints()
        secrets = await self.notification_settings.secrets([endpoint.id for endpoint in endpoints])
        self._by_id = {endpoint.id: endpoint for endpoint in endpoints}
        self._by_organizer, self._secrets = {}, {}
        for endpoint in endpoints:
            self._by_organizer.setdefault(endpoint.organizer, []).append(endpoint)
        for secret in secrets:
            self._secrets.setdefault(secret.endpoint, []).append(secret)
        self._revision = revision

    @property
    def by_id(self) -> dict[str, Endpoint]:
        """All endpoints by id."""
        return self._by_id

    def subscribed_to_changes(self, numbered: NumberedFact) -> list[Subscription]:
        """Return a subscription for each change of the fact and each endpoint that lists its kind."""
        endpoints = [
            endpoint
            for endpoint in self._by_organizer.get(numbered.fact.organizer, ())
            if endpoint.enabled and not endpoint.kinds.isdisjoint(CHANGE_KINDS)
        ]
        if not endpoints:
            return []
        return [
            Subscription(endpoint, change.kind.value, position)
            for position, change in enumerate(changes_of(numbered), 1)
            for endpoint in endpoints
            if change.kind in endpoint.kinds
        ]

    def subscribed_to(self, numbered: NumberedFact) -> list[Subscription]:
        """Return a subscription for each enabled endpoint that should receive the fact."""
        endpoints = self._by_organizer.get(numbered.fact.organizer)
        if not endpoints or not is_public(numbered.fact):
            return []
        return [
            Subscription(endpoint, numbered.fact.kind.value)
            for endpoint in endpoints
            if endpoint.enabled and (not endpoint.kinds or numbered.fact.kind in endpoint.kinds)
        ]

    def secrets(self, endpoint: str, now_ms: int) -> tuple[str, ...]:
        """Return an endpoint's unexpired signing secrets, newest first. Raises `DecryptionError`."""
        return tuple(
            decrypt_secret(secret.sealed, self.secret_key, endpoint, secret.id).decode()
            for secret in self._secrets.get(endpoint, ())
            if secret.ends_ms is None or now_ms < secret.ends_ms
        )


@dataclass(slots=True)
class WebhookSender:
    """The `Sender` for webhooks. It uses each endpoint's configuration at the time of sending."""

    endpoints: WebhookEndpoints
    data_loader: NoticeDataLoader
    transport: WebhookTransport
    clock: Clock
    base_url: str
    id_ranges: Callable[[], Awaitable[IdRanges]]
    schedule: Schedule = WEBHOOK_SCHEDULE

    async def prepare(
        self, claimed: Sequence[ClaimedNotice]
    ) -> list[Callable[[], PreparedMessage | NoMessage]]:
        """Load the notices' facts, and return one function per notice that builds its request."""
        await self.endpoints.refresh()
        facts = await self.data_loader.facts(
            [claim.notice for claim in claimed if claim.notice.partition != ACTION_PARTITION]
        )
        notices = [claim.notice for claim in claimed]
        build = partial(self._build_message, await self.id_ranges())
        return [
            partial(build, notice, facts.get(notice.id), await self._load_record_change(notice))
            for notice in notices
        ]

    async def _load_record_change(self, notice: Notice) -> RecordChange | None:
        """Return the record change that a notice announces, if any.

        After a restore from backup, another action may have the same number, so kind and target are checked.
        """
        if notice.partition != ACTION_PARTITION or notice.kind not in CHANGE_KINDS:
            return None
        expected = AdminActionKind.WEBHOOK, notice.recipient
        # Read the notice's admin action, which is the first one after `seq - 1`.
        for action in await self.endpoints.notification_settings.actions(after_seq=notice.seq - 1, limit=1):
            if (action.kind, action.target) == expected:
                return msgspec.json.decode(action.payload, type=RecordChange)
        return None

    def holds_unknown(self, target: str) -> bool:
        """Whether a delivery that may or may not have arrived waits for an operator instead of a retry."""
        endpoint = self.endpoints.by_id.get(target)
        return endpoint is not None and endpoint.on_unknown is OnUnknown.HOLD

    async def forget(self, notices: list[str]) -> None:
        """Do nothing: no copies of webhooks are stored."""

    def _build_message(
        self, id_ranges: IdRanges, notice: Notice, numbered: NumberedFact | None, change: RecordChange | None
    ) -> PreparedMessage | NoMessage:
        endpoint = self.endpoints.by_id.get(notice.recipient)
        if endpoint is None:
            return NoMessage(NoticeStatus.SUPPRESSED, "the organizer removed the endpoint")
        if not endpoint.enabled:
            return NoMessage(NoticeStatus.SUPPRESSED, "the organizer disabled the endpoint")
        # The other formats are for chat services, which get only pings and the organizer's to-do items.
        if endpoint.format is not WebhookFormat.CLOUDEVENTS:
            tasks = (change.data.tasks if change else None) or []
            if not tasks and notice.kind != PING:
                return NoMessage(NoticeStatus.SUPPRESSED, "the endpoint's format has only tasks")
            message = chat_message(endpoint.format, tasks, self.base_url)
            return PreparedMessage(partial(self._post, notice, endpoint, *message))
        if change is not None:
            body = encode_record_change(change, notice.created_ms, self.base_url)
        elif notice.partition == ACTION_PARTITION and notice.kind in CHANGE_KINDS:
            return NoMessage(NoticeStatus.SUPPRESSED, "its content was lost in a restore")
        elif notice.partition == ACTION_PARTITION:
            body = encode_ping(notice.id, notice.organizer, endpoint.id, notice.created_ms, self.base_url)
        elif numbered is None:
            return NoMessage(NoticeStatus.PENDING, f"fact {notice.partition}/{notice.seq} cannot be read")
        elif position := change_position(notice.partition):
            body = encode_fact_change(numbered, position, self.base_url, id_ranges)
        else:
            body = encode_public_fact(numbered, self.base_url, id_ranges)
        return PreparedMessage(partial(self._post, notice, endpoint, body))

    async def _post(
        self, notice: Notice, endpoint: Endpoint, body: bytes, headers: Mapping[str, str] | None = None
    ) -> Attempt:
        now_ms = self.clock.now_ms()
        try:
            secrets = self.endpoints.secrets(endpoint.id, now_ms)
        except DecryptionError as error:
            return Attempt(SendOutcome.NOT_SENT, f"it cannot be signed: {error}", own_fault=True)
        return await self.transport.post(
            WebhookPost(
                notice.id, endpoint.id, endpoint.url, body, secrets, now_ms // 1000, notice.trace, headers
            )
        )
