"""Wires up and runs the notification service, which sends mails and webhooks (together called notices).

Four background tasks share a stored queue of notices:

- The planner reads each fact, such as a confirmed order, and queues its notices.
- The fan-out queues a notice for every attendee when, say, an event is cancelled.
- The admin action runner handles requests such as resending a mail.
- The dispatcher delivers the queued notices, and retries failures.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from veltrix.domain import limits
from veltrix.observability.tracing import OFF, Tracer
from veltrix.ports.branding import Brandings
from veltrix.ports.feed import Feed
from veltrix.ports.notification.attachments import Attachments
from veltrix.ports.notification.channel import MailTransport
from veltrix.ports.notification.message_barriers import MessageBarriers
from veltrix.ports.notification.notices import OPEN, Notices
from veltrix.ports.notification.withheld_mails import WithheldMails
from veltrix.ports.presentation import Presentations
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock, Entropy
from veltrix.ports.vault import Vault
from veltrix.services.notification.admin_actions import AdminActionRunner
from veltrix.services.notification.budgets import MailBudgets
from veltrix.services.notification.caches import NoticeEvents, RecentFacts
from veltrix.services.notification.channels import all_channels
from veltrix.services.notification.circuit_breaker import CircuitBreakers
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.dispatcher import Dispatcher
from veltrix.services.notification.fanout import FanOuts
from veltrix.services.notification.mail.built_in_texts import built_in_texts
from veltrix.services.notification.metrics import NoMetrics, NotificationMetrics
from veltrix.services.notification.notice_data import NoticeDataLoader
from veltrix.services.notification.planner import NoticeMaker, Planner
from veltrix.services.notification.planning_horizon import PlanningHorizon
from veltrix.services.notification.shared_clock import SharedClock
from veltrix.services.notification.stores import NotificationStores
from veltrix.services.notification.webhook_sender import WebhookEndpoints


async def _yield() -> None:
    await asyncio.sleep(0)


class NotificationService:
    """Creates, starts and stops the notification tasks. The caller closes the stores after `stop`.

    - `mail`: the mail transports. A person gets each notice through every transport.
    - `attachments`: supplies the invoices to attach.
    - `withheld`: looks up the mails that the limit per recipient has suppressed.
    - `barriers`: shows the organizers' messages for which announcements have to wait.
    - `throttle`: awaited after at most about 10 ms of work, to let other services on the event loop run.
    - `before_sending`: awaited instead of `throttle` before and between sends.
    - `requests_first`: while it returns True, planning pauses for as long as the facts fit in memory.
    """

    def __init__(  # noqa: PLR0913 - a keyword for each port shows how the service is connected
        self,
        *,
        notices: Notices,
        queries: Queries,
        feed: Feed,
        vault: Vault,
        mail: Sequence[MailTransport],
        clock: Clock,
        entropy: Entropy,
        settings: NotificationConfig,
        stores: NotificationStores,
        brandings: Brandings | None = None,
        presentations: Presentations | None = None,
        attachments: Attachments | None = None,
        withheld: WithheldMails | None = None,
        barriers: MessageBarriers | None = None,
        throttle: Callable[[], Awaitable[None]] = _yield,
        before_sending: Callable[[], Awaitable[None]] | None = None,
        requests_first: Callable[[], bool] = lambda: False,
        metrics: NotificationMetrics | None = None,
        tracer: Tracer = OFF,
    ) -> None:
        metrics = NoMetrics() if metrics is None else metrics
        shared_clock = SharedClock(clock, notices.now_ms)
        recent_facts = RecentFacts()
        events = NoticeEvents(queries, clock)
        data_loader = NoticeDataLoader(queries, vault, events, recent_facts, withheld, presentations)
        endpoints = WebhookEndpoints(stores.notification_settings, stores.secret_key)
        circuit_breakers = _breakers(stores, shared_clock, settings)
        budgets = MailBudgets(stores, shared_clock, settings.mail_budget)
        channels = all_channels(
            mail, data_loader, shared_clock, settings, stores, endpoints, brandings, attachments
        )
        notice_maker = NoticeMaker(notices, recent_facts, tuple(channels.to_people), clock, channels.router)
        self._notices, self._queries = notices, queries
        # Tracks how far planning has got, so that no mail overtakes an earlier one that is not planned yet.
        planning_horizon = PlanningHorizon(notices, queries, stores, settings.partitions, shared_clock)
        self._dispatcher = dispatcher = Dispatcher(
            notices, channels, shared_clock, entropy, metrics, throttle=before_sending or throttle,
            horizon=planning_horizon, lease_s=settings.lease_s, base_mail_limit=settings.in_flight,
            tracer=tracer, breakers=circuit_breakers, endpoints=endpoints, budgets=budgets,
        )  # fmt: skip
        self._fan_outs = FanOuts(
            queries, notices, notice_maker, metrics, dispatcher.wake, throttle, barriers, presentations
        )
        self._planner = Planner(
            feed, queries, notices, notice_maker, events, metrics, settings.partitions,
            delete_stored_mails=dispatcher.forget, wake_dispatcher=dispatcher.wake,
            wake_fan_out=self._fan_outs.wake, throttle=throttle, clock=clock, tracer=tracer,
            endpoints=endpoints, should_yield_to_requests=requests_first,
        )  # fmt: skip
        self._admin_actions = _admin_actions(stores, queries, shared_clock, dispatcher, mail)
        self._planning: list[asyncio.Task[None]] = []
        self._dispatching: asyncio.Task[None] | None = None

    def bounded(self) -> dict[str, tuple[Callable[[], float], Callable[[], float]]]:
        """Return functions for the current usage and the limit of each bounded resource, by name."""
        return self._dispatcher.bounded()

    async def start(self) -> None:
        """Begin to plan and to send."""
        assert self._dispatching is None, "a service starts once"
        built_in_texts().load()
        self._dispatching = asyncio.create_task(self._dispatcher.run(), name="notification/dispatcher")
        self._planning = [
            asyncio.create_task(self._planner.run(), name="notification/planner"),
            asyncio.create_task(self._fan_outs.run(), name="notification/fan-out"),
            asyncio.create_task(self._admin_actions.run(), name="notification/orders"),
        ]

    @property
    def ready(self) -> bool:
        """Whether every part is running."""
        tasks = [*self._planning, self._dispatching]
        return len(tasks) > 1 and all(task is not None and not task.done() for task in tasks)

    async def stop(self) -> None:
        """Finish what is in flight, within `limits.DRAIN_MAX_S`, and stop; safe to call twice.

        Notices that are planned and not sent stay recorded, and are sent after the next start.
        """
        self._planner.stop()
        self._fan_outs.stop()
        self._admin_actions.stop()
        await _wait_or_cancel(self._planning)
        self._dispatcher.stop()
        if self._dispatching is not None:
            await _wait_or_cancel([self._dispatching])
        self._planning, self._dispatching = [], None

    async def settled(self) -> bool:
        """Whether all work is done: no unplanned fact, no fan-out job, and no notice without a result.

        Facts are numbered within each partition of the log, whose `head` has the next free number.
        """
        if len(self._planner.positions) < self._planner.partitions:
            return False
        for partition, last_planned_seq in list(self._planner.positions.items()):
            head = await self._queries.head(partition)
            if head is not None and head.next_seq - 1 > last_planned_seq:
                return False
        if await self._notices.jobs(limit=1):
            return False
        counts = await self._notices.counts()
        return not any(counts.get(status, 0) for status in OPEN)


def _breakers(stores: NotificationStores, clock: Clock, settings: NotificationConfig) -> CircuitBreakers:
    rates = (settings.mail_rate_per_s, settings.webhook_rate_per_s)
    return CircuitBreakers(stores.deliveries, stores.action_executor, clock, *rates, settings.hold_unknown)


def _admin_actions(
    stores: NotificationStores,
    queries: Queries,
    clock: SharedClock,
    dispatcher: Dispatcher,
    mail: Sequence[MailTransport],
) -> AdminActionRunner:
    return AdminActionRunner(
        stores.notification_settings,
        stores.action_executor,
        clock,
        dispatcher.wake,
        tuple(transport.name for transport in mail),
        queries,
        stores.router,
        dispatcher.forget,
    )


async def _wait_or_cancel(tasks: Sequence[asyncio.Task[None]]) -> None:
    """Wait for tasks that were told to stop, and cancel those that are late."""
    if not tasks:
        return
    _, unfinished = await asyncio.wait(tasks, timeout=limits.DRAIN_MAX_S + limits.BACKOFF_MAX_S)
    for task in unfinished:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
