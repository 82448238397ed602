"""Queues webhooks about records that are stored outside the log: series, disputes and invitations.

The webhooks are stored as admin actions for the notification service. A record stores its unannounced changes
and stays due until they are queued, so a crash only causes `queue` to be repeated.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b
from typing import Final

import msgspec

from veltrix.domain.rules_versions import Since
from veltrix.encoding.change_webhooks import ChangeData, ChangeKind, RecordChange
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.records.change_log import RecordChangeLog

_LISTED_KINDS: Final = ("dispute.", "refund.", "series.")
"""The kinds that also appear in the change list. Invitations and tasks are only tracked for subscribers."""


def rules_for(kind: str) -> int:
    """The rules version from which every process can read the actions of this kind."""
    return Since.TASK_WEBHOOKS if kind == ChangeKind.TASKS_WAITING else Since.RECORD_WEBHOOKS


class RecordWebhooks:
    def __init__(
        self, queries: Queries, clock: Clock, notification: NotificationPorts, change_log: RecordChangeLog
    ) -> None:
        self._change_log = change_log
        self._queries = queries
        self._clock = clock
        self._settings = notification.notification_settings

    async def endpoints_for(self, organizer: str, *kinds: ChangeKind) -> list[str]:
        """Return the ids of the enabled endpoints that subscribe to one of these kinds."""
        endpoints = await self._settings.endpoints(organizer)
        return [
            endpoint.id for endpoint in endpoints if endpoint.enabled and not endpoint.kinds.isdisjoint(kinds)
        ]

    async def queue(self, kind: ChangeKind, subject: str, once: str, data: ChangeData) -> None:
        """Queue a change for the subscribed endpoints. `once` is its idempotency key within the subject."""
        await self.queue_all(data.organizer, kind, {subject: data}, once)

    async def queue_all(
        self, organizer: str, kind: ChangeKind, changes: Mapping[str, ChangeData], once: str = ""
    ) -> None:
        """Queue one change per subject for the subscribed endpoints."""
        if not changes:
            return
        record_changes = [
            RecordChange(
                blake2b(f"{kind} {subject} {once}".encode(), digest_size=16).hexdigest(), kind, subject, data
            )
            for subject, data in changes.items()
        ]
        if kind.startswith(_LISTED_KINDS):
            for change in record_changes:
                await self._change_log.append(change)
        targets = await self.endpoints_for(organizer, kind)
        head = await self._queries.head(0) if targets else None
        if head is None or head.rules_version < rules_for(kind):
            return
        actions, now_ms = list[AdminAction](), self._clock.now_ms()
        for change in record_changes:
            payload = msgspec.json.encode(change)
            actions += [
                AdminAction(
                    AdminActionKind.WEBHOOK,
                    organizer,
                    now_ms,
                    target=target,
                    payload=payload,
                    request=f"{change.id} {target}",
                )
                for target in targets
            ]
        await self._settings.add_actions(actions)
