"""A mail provider with scripted SMTP replies, and notification processes whose clock the test moves."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from tests.support.notification.harness import NoPoster, NotificationHarness, event_spec
from veltrix.adapters.memory import MemoryMailbox, MemoryNotices
from veltrix.adapters.memory.notification_settings import MemoryNotificationSettings
from veltrix.adapters.smtp.answers import SmtpReply, classify_refusal
from veltrix.domain.events.event import PoolSpec
from veltrix.ports.notification.channel import Attempt, Mail
from veltrix.services.notification.stores import NotificationStores


class Provider(MemoryMailbox):
    """A fake mail provider, together with the notification processes that send to it.

    Recipients are numbered from 0 in the order of registration. `reply` takes that number and returns an SMTP
    error, such as "550 5.1.1 unknown", or "" to accept the mail. The error is the response to `smtp_command`,
    such as "RCPT". `process_options`, such as a sending `budget`, go to `NotificationHarness.new_process`.
    """

    def __init__(
        self, smtp_command: str, reply: Callable[[int], str], processes: int, **process_options: Any
    ) -> None:
        super().__init__()
        self.smtp_command = smtp_command
        self.reply = reply
        self.notices = notices = MemoryNotices()
        self.harness = NotificationHarness(notices=notices, mailbox=self)
        stores = NotificationStores(
            MemoryNotificationSettings(),
            deliveries=notices,
            action_executor=notices,
            webhook_transport=NoPoster(),
            secret_key=b"t" * 32,
        )
        self.processes = [self.harness.new_process(stores, **process_options) for _ in range(processes)]
        self.accepted_ms: list[int] = []
        self.event = ""
        self._registered_count = self._dispatch_count = 0

    async def send(self, mail: Mail) -> Attempt:
        self.harness.clock.ms += 1
        recipient_number = int(mail.recipient[1:].partition("@")[0])  # 7 for "p7@example.org"
        if reply := self.reply(recipient_number):
            code, text = int(reply[:3]), reply[4:]
            return classify_refusal(self.smtp_command, SmtpReply(code, text.encode()), mail)
        self.accepted_ms.append(self.harness.clock.ms)
        return await super().send(mail)

    def accepted_within(self, seconds: int) -> int:
        """Return how many mails were accepted in the last `seconds`."""
        return sum(at_ms > self.harness.clock.ms - 1000 * seconds for at_ms in self.accepted_ms)

    async def register(self, count: int) -> None:
        """Register `count` more people, queue their confirmation mails, and dispatch once."""
        for _ in range(count):
            await self.harness.register(self.event, f"P{self._registered_count}")
            self._registered_count += 1
        await self.harness.publish()
        await self.processes[0].plan()
        await self.wait(1, step_s=0)

    async def wait(self, steps: int, step_s: int) -> None:
        """Advance the clock in steps, dispatching from the next process after each step."""
        for _ in range(steps):
            self.harness.clock.ms += 1000 * step_s
            self._dispatch_count += 1
            await self.processes[self._dispatch_count % len(self.processes)].dispatch()

    async def statuses(self) -> dict[str, int]:
        """Count the mails by status."""
        return {status.value: count for status, count in (await self.notices.counts()).items() if count}

    async def is_paused(self) -> bool:
        """Return whether a circuit breaker has paused sending."""
        return any(target.state != "closed" for target in await self.notices.targets())


async def create_mail_provider(
    smtp_command: str, reply: Callable[[int], str], processes: int = 1, **process_options: Any
) -> Provider:
    """Return a `Provider` with an event that people can register for."""
    provider = Provider(smtp_command, reply, processes, **process_options)
    await provider.harness.begin()
    provider.event = await provider.harness.event(event_spec(pools=(PoolSpec("main", capacity=1000),)))
    return provider
