"""A mail provider with scripted SMTP replies, and notification processes whose clock the test moves."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from tests.support.notification.harness import NoPoster, NotificationHarness, event_spec
from veltrix.adapters.memory import MemoryMailbox, MemoryNotices
from veltrix.adapters.memory.notification_settings import MemoryNotificationSettings
from veltrix.adapters.smtp.answers import SmtpReply, classify_refusal
from veltrix.domain.events.event import PoolSpec
from veltrix.notification.stores import NotificationStores
from veltrix.ports.notification.channel import Attempt, Mail


class Provider(MemoryMailbox):
    """A fake mail provider, together with the notification processes that send to it.

    `reply` takes the recipient's number and returns an SMTP error for the command `step`, or "" to accept.
    """

    def __init__(self, step: str, reply: Callable[[int], str], processes: int, **changes: Any) -> None:
        super().__init__()
        self.step, self.reply = step, reply
        self.notices = notices = MemoryNotices()
        self.harness = NotificationHarness(notices=notices, mailbox=self)
        stores = NotificationStores(MemoryNotificationSettings(), notices, notices, NoPoster(), b"t" * 32)
        self.processes = [self.harness.new_process(stores, **changes) for _ in range(processes)]
        self.accepted_ms: list[int] = []
        self.event = ""
        self._registered_count = self._dispatch_count = 0

    async def send(self, mail: Mail) -> Attempt:
        self.harness.clock.ms += 1
        if reply := self.reply(int(mail.recipient[1:].partition("@")[0])):
            return classify_refusal(self.step, SmtpReply(int(reply[:3]), reply[4:].encode()), mail)
        self.accepted_ms.append(self.harness.clock.ms)
        return await super().send(mail)

    def accepted_within(self, seconds: int) -> int:
        return sum(at_ms > self.harness.clock.ms - 1000 * seconds for at_ms in self.accepted_ms)

    async def register(self, count: int) -> None:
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
        return {status.value: count for status, count in (await self.notices.counts()).items() if count}

    async def is_paused(self) -> bool:
        """Return whether a circuit breaker has paused sending."""
        return any(target.state != "closed" for target in await self.notices.targets())


async def create_mail_provider(
    step: str, reply: Callable[[int], str], processes: int = 1, **changes: Any
) -> Provider:
    provider = Provider(step, reply, processes, **changes)
    await provider.harness.begin()
    provider.event = await provider.harness.event(event_spec(pools=(PoolSpec("main", capacity=1000),)))
    return provider
