"""A flaky receiver, sample registrations and a shared assertion for webhook tests.

Each fact causes one webhook, and has the id "partition-sequence".
"""

from __future__ import annotations

from collections import Counter
from functools import partial

from tests.support.webhook import receiver as behaviours
from tests.support.webhook.receiver import running_receiver
from veltrix.ports.notification.notices import NoticeStatus

PEOPLE = ("Ada", "Grace", "Edith")


fake_clock_receiver = partial(running_receiver, made_up_time=True)
"""Runs a receiver that accepts signatures of any age, for senders with a simulated clock."""


class FlakyHandler:
    """Fails the first two attempts of each webhook, then accepts it.

    `failure` is the request handler for those two attempts. If `takes` is true, the receiver processes them
    although the sender sees a failure, as when a response is lost.
    """

    def __init__(self, failure, takes: bool) -> None:
        self.failure = failure
        self.takes = takes
        self.attempts: Counter[str] = Counter()
        self.processed: Counter[str] = Counter()

    async def __call__(self, request):
        webhook_id = request.headers["webhook-id"]
        self.attempts[webhook_id] += 1
        if self.attempts[webhook_id] > 2:
            self.processed[webhook_id] += 1
            return await behaviours.accept(request)
        self.processed[webhook_id] += self.takes
        return await self.failure(request)


async def publish_three_registrations(harness):
    """Publish five facts: an event's creation and opening, and three registrations."""
    event = await harness.fact_source.event()
    for name in PEOPLE:
        await harness.fact_source.register(event, name)
    await harness.fact_source.publish()
    return event


async def assert_delivered(harness, receiver, flaky, fact_count):
    """Assert one accepted webhook per fact, and no more duplicates than attempts with an unknown outcome."""
    deliveries = await harness.until_finished(fact_count)
    assert [delivery.status for delivery in deliveries] == [NoticeStatus.ACCEPTED] * fact_count
    seqs = range(2, fact_count + 2)  # fact 1 adopts the rules, and has no webhook
    assert [(delivery.notice.partition, delivery.notice.seq) for delivery in deliveries] == [
        (0, seq) for seq in seqs
    ]
    assert receiver.invalid_signatures == 0
    assert set(flaky.processed) == {delivery.notice.id for delivery in deliveries}
    duplicates = sum(count - 1 for count in flaky.processed.values())
    assert duplicates <= await harness.count_unknown()
    received = {fact["id"]: fact["type"] for fact in receiver.facts()}
    assert sorted(received) == [f"0-{seq}" for seq in seqs]
