"""Helpers for testing the organizer's to-do list (tasks) and its mails and webhooks, in simulated time.

`shop` is a running platform with one event on sale. Mails and webhooks about tasks are queued as admin
actions for the notification service, and these helpers read them from that queue.
"""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace
from email import message_from_bytes, policy

import msgspec

from tests.support.console.browsing import signed_in
from tests.support.payments.restores import recorded_shop, restorable_shop
from veltrix.adapters.memory import MemoryReplies
from veltrix.features.tasks.notifier import TASK_POLL_S
from veltrix.formats.encoding.change_webhooks import RecordChange
from veltrix.formats.encoding.encryption import decrypt_secret
from veltrix.ports.members import Role
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.services.registration.service import RegistrationService


async def advance_to_task_review(minutes: float = 6) -> None:
    """Advance the clock, and wait for the next periodic check for tasks.

    The default exceeds the five minutes that must pass between two notifications.
    """
    asyncio.get_running_loop().now_s += minutes * 60
    await asyncio.sleep(TASK_POLL_S + 3)  # with some seconds for the check to finish


async def _queued_actions(shop):
    after_seq, limit = 0, 500
    return await shop.platform.notification_settings.actions(after_seq, limit)


async def member(shop, role=Role.OWNER, events=()):
    """Return the signed-in browser of a new team member, who is restricted to `events` if any are given."""
    return await signed_in(shop.platform, shop._members, role, events=events)


async def mails(shop, role=Role.OWNER):
    """Return the subjects and texts of the mails to the member with this role."""
    platform = shop.platform
    received = []
    for action in await _queued_actions(shop):
        if action.kind is AdminActionKind.DIRECT_MAIL:
            decrypted = decrypt_secret(
                action.payload, platform.notification_ports.secret_key, "acme", action.kind
            )
            recipient, content = msgspec.msgpack.decode(decrypted)
            if recipient == f"{role}@example.org":
                mail = message_from_bytes(content, policy=policy.default)
                received.append(
                    (str(mail["subject"]), " ".join(mail.get_body(("plain",)).get_content().split()))
                )
    return received


async def webhook_tasks(shop):
    """Return the tasks in all queued webhooks."""
    return [
        task
        for action in await _queued_actions(shop)
        if action.kind is AdminActionKind.WEBHOOK
        for task in msgspec.json.decode(action.payload, type=RecordChange).data.tasks
    ]


async def tasks_of_kind(shop, kind, query=""):
    return [task for task in (await shop.get(f"/v1/tasks{query}"))["tasks"] if task["kind"] == kind]


def crash_once(target, method, *, after):
    """Cancel the first task notifier that calls this method, before or after the call.

    Return a list that records the crash.
    """
    original = getattr(target, method)
    crashes = []

    async def call(*arguments):
        if crashes or asyncio.current_task().get_name() != "registration/tasks":
            return await original(*arguments)
        crashes.append(method)
        if after:
            await original(*arguments)
        raise asyncio.CancelledError

    setattr(target, method, call)
    return crashes


@asynccontextmanager
async def running_organization(snapshot="", **event):
    """Yield a shop with two registration processes, an owner, and an endpoint for tasks."""
    async with recorded_shop(snapshot) if snapshot else restorable_shop(**event) as shop:
        shop.owner = await member(shop)
        endpoint = {"url": "https://chat.example.org/hook", "format": "slack"}
        assert (await shop.platform.organizer.post("/v1/endpoints", json=endpoint)).is_success
        ports = replace(shop.platform.externals.ports, replies=MemoryReplies())
        second = RegistrationService(
            replace(shop.platform.externals, ports=ports), shop.platform.service.settings
        )
        shop.processes = shop.platform.service, second
        await second.start()
        try:
            yield shop
        finally:
            await second.stop()
