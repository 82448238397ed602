"""Sends news (open tasks and the daily sales summary) to an organization's members and webhook endpoints."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

import msgspec

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.tasks.kinds import Notify, Task
from veltrix.features.tasks.news import Sale
from veltrix.features.tasks.task_list import TaskListing
from veltrix.features.tasks.wording import event_label, public_task
from veltrix.formats.encoding.change_webhooks import ChangeData, ChangeKind, PublicTask
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import CONSOLE_LANGUAGES
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.ports.access import ApiKey
from veltrix.ports.members import Member

NEWS_LINES_MAX: Final = 50  # tasks or events in a mail or webhook


class Subscriber(NamedTuple):
    """A team member and their mail subscriptions."""

    member: Member
    key: ApiKey
    """The member's permissions, which determine the events that they may see."""
    language: str
    """The member's chosen language; empty if they have not chosen one."""
    wants_tasks: bool
    wants_summary: bool
    wants_orders: bool


class Team(Protocol):
    """Lists an organization's subscribers and sends them mail. `dedup_key` is a deduplication key."""

    async def subscribers(self, organizer: str) -> list[Subscriber]: ...

    async def send_mail(self, member: Member, mail: DirectMail, dedup_key: str) -> None: ...


class News(msgspec.Struct):
    """One batch of notifications.

    The creation time `at_ms` also serves as its id within the organization. `language` is the default
    language, taken from the newest event.
    """

    at_ms: int
    language: str
    tasks: list[Task]
    sales: list[Sale]


@dataclass(frozen=True)
class _NewsMail(DirectMail):
    console: str

    @property
    def url(self) -> str:
        return f"{self.console}#events"


@dataclass(frozen=True)
class TasksMail(_NewsMail):
    """The mail about open tasks. It lists the first `tasks` out of `total`."""

    kind = NoticeKind.TASKS
    tasks: Sequence[PublicTask]
    total: int


class SaleLine(NamedTuple):
    label: str
    tickets: int
    paid: str
    taken: int
    capacity: int


@dataclass(frozen=True)
class SummaryMail(_NewsMail):
    kind = NoticeKind.DAILY_SUMMARY
    sales: Sequence[SaleLine]
    tickets: int
    open_tasks: int


@dataclass(frozen=True)
class NewsAnnouncer:
    settings: LiveSettings
    team: Team
    webhooks: RecordWebhooks

    async def has_recipients(self, organizer: str) -> bool:
        subscribers = await self.team.subscribers(organizer)
        return bool(subscribers or await self.webhooks.endpoints_for(organizer, ChangeKind.TASKS_WAITING))

    async def announce(self, organizer: str, news: News, listing: TaskListing) -> None:
        """Queue the webhooks and mails for this news. Idempotent."""
        url = f"{self.settings.current.base_url}/console"
        if news.tasks:
            fmt = news_formatter("", news.language, news.at_ms)
            data = ChangeData(organizer, tasks=self._public_tasks(news.tasks, listing, fmt))
            await self.webhooks.queue(ChangeKind.TASKS_WAITING, organizer, str(news.at_ms), data)
        for subscriber in await self.team.subscribers(organizer):
            fmt = news_formatter(subscriber.language, news.language, news.at_ms)
            key = subscriber.key
            if subscriber.wants_tasks and (tasks := _tasks_to_mail(news.tasks, key)):
                mail = TasksMail(fmt.language, url, self._public_tasks(tasks, listing, fmt), len(tasks))
                await self.team.send_mail(subscriber.member, mail, f"tasks {news.at_ms}")
            sales = [
                sale
                for sale in news.sales
                if key.can_access_event(sale.event) and sale.event in listing.views
            ]
            if subscriber.wants_summary and sales:
                lines = [sale_line(sale, listing, fmt) for sale in sales[:NEWS_LINES_MAX]]
                tickets = sum(sale.tickets for sale in sales)
                summary = SummaryMail(
                    fmt.language, url, lines, tickets, len(_tasks_to_mail(listing.tasks, key))
                )
                await self.team.send_mail(subscriber.member, summary, f"summary {news.at_ms}")

    def _public_tasks(self, tasks: list[Task], listing: TaskListing, fmt: Formatter) -> list[PublicTask]:
        return [
            public_task(task, listing.views.get(task.event), fmt, self.settings.current.base_url)
            for task in tasks[:NEWS_LINES_MAX]
        ]


def _tasks_to_mail(tasks: list[Task], key: ApiKey) -> list[Task]:
    return [task for task in tasks if task.kind.spec.notify is Notify.ALWAYS and task.is_visible(key)]


def news_formatter(chosen_language: str, default_language: str, at_ms: int) -> Formatter:
    language = language_of(chosen_language, default_language, among=CONSOLE_LANGUAGES)
    return Formatter(language, at_ms, read_later=True)


def sale_line(sale: Sale, listing: TaskListing, fmt: Formatter) -> SaleLine:
    view = listing.views[sale.event]
    currency = view.event.spec.ticket_types[0].currency
    sales = fmt.money(sale.sales_minor, currency) if sale.sales_minor else ""
    places = view.places.private_slots or view.places
    return SaleLine(event_label(view.event.spec, fmt), sale.tickets, sales, places.taken, places.capacity)
