"""Sends the mails that say when a sale opens, and deletes each address as its mail is queued.

The sale is read anew for every batch, and as its public page shows it. So a changed opening moves the mails,
and a mail never contradicts the page.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.mail.spec import Priority
from veltrix.features.followers.sale_alerts import AwaitedSale, SaleAlertStore
from veltrix.features.followers.store import Consent
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.features.messaging.mail_deletion import MailDeletion
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import DEFAULT
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.referral_links import referral_query
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.ticket_types import moment_text
from veltrix.ports.notification.admin_actions import AdminAction
from veltrix.ports.registration import NotificationPorts, Ports

_BATCH_SIZE: Final = 200
_PAUSE_MS: Final = 1_000
"""The time between batches."""
_MAIL_MS: Final = 100
"""A cautious estimate of the time per mail if no sending limit slows the mails down."""
_SOURCE: Final = "sale-alert"


@dataclass(frozen=True)
class SaleAlertMail(DirectMail):
    kind = NoticeKind.SALE_ALERT
    title: str
    opens: str
    """The day and time of the opening; empty if the sale is open."""
    url: str


class SaleAlertSender:
    def __init__(
        self,
        ports: Ports,
        notification: NotificationPorts,
        links: Links,
        store: SaleAlertStore,
        mailer: DirectMailer,
        backlog: MailBacklog,
        deletion: MailDeletion,
        retries: Retries,
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._notification = notification
        self._links = links
        self._store = store
        self._mailer = mailer
        self._backlog = backlog
        self._deletion = deletion
        self.work = DueWork(WorkKind.SALE_ALERT, store.sales, self._step, retries)

    async def _step(self, record: Record[AwaitedSale]) -> None:
        organizer, event_id = record.document.organizer, record.id
        view = await self._queries.event(event_id)
        waiting = await self._store.books.count(organizer, event_id)
        now_ms = self._clock.now_ms()
        if view is None or not waiting or _is_over(view.event, now_ms):
            return await self._store.finish(organizer, event_id)
        sale = event_view(view.event, DEFAULT, now_ms, view.pools, view.waiting)
        is_paused = sale.closed and not (sale.opens or sale.full)
        if is_paused:
            return await self._wait(record, limits.SALE_ALERT_CHECK_MS)
        needed_ms = max(await self._budget_wait_ms(organizer, waiting - 1), waiting * _MAIL_MS)
        if (early_ms := sale.opens_in_ms - limits.SALE_ALERT_LEAD_MS - needed_ms) > 0:
            return await self._wait(record, early_ms)
        if sale.full or sale.waits or not view.places.left:
            return await self._store.finish(organizer, event_id)
        return await self._send_batch(record, view.event, now_ms + sale.opens_in_ms)

    async def _send_batch(self, record: Record[AwaitedSale], event: Event, opens_ms: int) -> None:
        """Queue only mails that can leave at once, so that nothing is outdated by the time it is sent."""
        organizer = event.organizer
        if wait_ms := await self._backlog.wait_ms(organizer, NoticeKind.SALE_ALERT, record.value.last_action):
            return await self._wait(record, wait_ms)
        batch = await self._store.books.page(organizer, event.id, "", await self._room_in_budget(organizer))
        if not batch:
            return await self._wait(record, await self._budget_wait_ms(organizer, 0))
        actions = [await self._prepare(event, opens_ms, email, consent) for _, email, consent in batch]
        numbers = await self._notification.notification_settings.add_actions(actions)
        await self._deletion.schedule(organizer, *numbers)
        await self._store.remove(organizer, event.id, [email for _, email, _ in batch])
        await self._store.add_told(organizer, event.id, len(batch))
        await self._store.sales.change(
            record, AwaitedSale(max(numbers)), due_ms=self._clock.now_ms() + _PAUSE_MS
        )
        return None

    async def _prepare(self, event: Event, opens_ms: int, email: str, consent: Consent) -> AdminAction:
        await asyncio.sleep(0)  # let buyers go first
        language = await self._mailer.language(consent.language, event.spec, event.organizer, event.id)
        fmt = Formatter(language, self._clock.now_ms(), read_later=True)
        mail = SaleAlertMail(
            language,
            event.spec.title.best(consent.language),
            moment_text(event.spec, opens_ms, fmt) if opens_ms > fmt.now_ms else "",
            f"{self._links.event_page(event.id)}?lang={consent.language}{referral_query(_SOURCE)}",
            event=event.id,
        )
        # A batch that is repeated after a crash queues no second mail.
        key = f"{mail.kind} {event.id} {consent.confirmed_ms}"
        return await self._mailer.prepare(event.organizer, email, "", mail, key)

    async def _room_in_budget(self, organizer: str) -> int:
        """Return how many mails of a batch the sending limit allows now."""
        target, budget = await self._backlog.route(organizer)
        usage, _ = await self._notification.deliveries.mail_usage(target)
        now_ms = self._clock.now_ms()
        return sum(
            budget.due_ms(usage, Priority.BULK, now_ms, ahead) <= now_ms for ahead in range(_BATCH_SIZE)
        )

    async def _budget_wait_ms(self, organizer: str, mails_ahead: int) -> int:
        """Return how long the sending limit delays a bulk mail that has so many mails before it."""
        target, budget = await self._backlog.route(organizer)
        usage, _ = await self._notification.deliveries.mail_usage(target)
        now_ms = self._clock.now_ms()
        return budget.due_ms(usage, Priority.BULK, now_ms, mails_ahead) - now_ms

    async def _wait(self, record: Record[AwaitedSale], wait_ms: int) -> None:
        due_ms = self._clock.now_ms() + min(wait_ms, limits.SALE_ALERT_CHECK_MS)
        await self._store.sales.change(record, record.value, due_ms=due_ms)


def _is_over(event: Event, now_ms: int) -> bool:
    return event.status in (EventStatus.CANCELLED, EventStatus.ENDED) or event.spec.has_ended(now_ms)
