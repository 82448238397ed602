"""A seeded property: whichever mails are delayed or overtaken, nobody's last mail is outdated news."""

from __future__ import annotations

import asyncio
from random import Random

import pytest

from tests.support.notification.harness import NotificationHarness, address_of, event_spec, stores_of, text
from tests.support.notification.mails import parse_mail
from veltrix.adapters.memory import MemoryMailbox
from veltrix.domain.commands import Cancel, CancelEvent, ChangeEvent
from veltrix.domain.events.event import PoolSpec
from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.values import replace
from veltrix.ports.notification.channel import Attempt, SendOutcome
from veltrix.ports.notification.notices import OPEN

pytestmark = pytest.mark.extended

HOUR_S = 3_600


class Sale:
    """An event with three seats, whose mails leave more slowly than its orders and its venue change."""

    def __init__(self, harness: NotificationHarness, event: str, random: Random) -> None:
        self.harness, self.event, self.random = harness, event, random
        self.orders: dict[str, Registration] = {}
        self.active: list[Registration] = []
        self.venue = "Old Brewery"
        budget = random.choice((UNLIMITED, MailBudget(per_hour=10)))
        self.process = harness.new_process(stores_of(harness.notices), budget=budget, hold=True)
        self.process.dispatcher.base_mail_limit = 2

    async def register(self) -> None:
        name = f"Person{len(self.orders)}"
        self.orders[name] = await self.harness.register(self.event, name)
        self.active.append(self.orders[name])

    async def cancel(self) -> None:
        if self.active:
            order = self.active.pop(self.random.randrange(len(self.active)))
            await self.harness.submit(Cancel(order.id), self.event)

    async def move(self) -> None:
        current = await self.harness.view(self.event)
        self.venue = f"Room-{current.version}-B"
        spec = replace(current.spec, venue=text(self.venue))
        await self.harness.submit(ChangeEvent(spec, current.version), self.event)

    async def defer_next_mail(self) -> None:
        delay_s = self.random.choice((10, HOUR_S))
        deferred = Attempt(SendOutcome.NOT_SENT, "try again later", code=451, retry_after_s=delay_s)
        self.harness.mailbox.script(deferred, SendOutcome.ACCEPTED)

    async def send_one_claim(self) -> None:
        await self.harness.publish()
        await self.process.plan()
        await self.process.dispatcher.step()
        while self.process.dispatcher.busy:
            await asyncio.sleep(0)
            await self.process.dispatcher.flush()

    async def send_all(self) -> None:
        for _ in range(500):
            await self.send_one_claim()
            counts = await self.harness.notices.counts()
            if not any(counts[status] for status in OPEN):
                return
            self.harness.clock.ms += 300_000
        pytest.fail("mails are stuck")


@pytest.mark.alike(every=5)
@pytest.mark.parametrize("seed", range(100))
async def test_everybodys_last_mail_agrees_with_the_final_state(seed: int):
    random, mailbox = Random(seed), MemoryMailbox()
    harness = await NotificationHarness(mailbox=mailbox).begin()
    sale = Sale(harness, await harness.event(event_spec(pools=(PoolSpec("main", capacity=3),))), random)
    steps = (sale.register, sale.cancel, sale.move, sale.defer_next_mail, sale.send_one_claim)
    for step in random.choices(steps, weights=(4, 2, 2, 2, 5), k=40):
        await step()
        harness.clock.ms += 2_000
    if is_cancelled := random.random() < 0.25:
        await harness.submit(CancelEvent(), sale.event)
    await sale.send_all()
    for name, order in sale.orders.items():
        kind_of = {notice.id: notice.kind for notice, *_ in await harness.notices.of_registration(order.id)}
        received = [mail for mail in harness.mails() if mail.recipient == address_of(name)]
        kinds = [kind_of[mail.notice] for mail in received]
        if is_cancelled or order not in sale.active:
            assert kinds[-1] in ("cancelled", "event_cancelled"), kinds
            continue
        assert sale.venue in " ".join(parse_mail(received[-1].content).text.split()), kinds
        has_seat = (await harness.ledger.registration(order.id)).status is RegistrationStatus.CONFIRMED
        *_, last_status = (kind for kind in kinds if kind != "event_changed")
        assert last_status in (("confirmed", "promoted") if has_seat else ("waitlisted",)), kinds
