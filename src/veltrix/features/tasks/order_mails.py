"""Mails new orders to the team members who have asked for that.

A reaction adds each order to its organization's `_Outbox`, and the task review sends what waits there. A few
mails may follow each other at once. After that, each mail summarizes the orders of a quarter of an hour.

The mails name no buyers, so an erasure has nothing to remove from them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import DATE_CHANGED, FactKind, NumberedFact
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus, Source
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.tasks.announcer import NEWS_LINES_MAX, Subscriber, Team, news_formatter
from veltrix.features.tasks.task_list import TaskList
from veltrix.features.tasks.wording import event_label
from veltrix.formats.formatting.formatter import Formatter
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.jobs.reactions import OptionalReaction, ReactionName, ReactionStore
from veltrix.foundation.records.store import RecordStore

_GATHER_S: Final = 10.0  # orders within this time share the six database calls of a round
_NEW_FOR_MS: Final = limits.DAY_MS  # a reaction also gets all past facts, which are no news
_REMEMBERED_ORDERS: Final = 100
_SEATING_FACTS: Final = frozenset(
    {FactKind.REGISTRATION_CONFIRMED, FactKind.REGISTRATION_HELD, FactKind.REGISTRATION_PROMOTED}
)


class _NewOrder(NamedTuple):
    """An order, and the position of its fact. The time comes first, because a restore reuses numbers."""

    partition: int
    position: tuple[int, int]
    event: str
    id: str
    ticket_types: tuple[str, ...]
    total_minor: int
    is_unpaid: bool


class _EventOrders(msgspec.Struct):
    """The totals of an event's new orders. `items` counts by ticket type."""

    first_order: str
    count: int = 0
    unpaid: int = 0
    total_minor: int = 0
    items: dict[str, int] = {}


class _Outbox(msgspec.Struct):
    """An organization's orders that have not been mailed yet, by event."""

    waiting: dict[str, _EventOrders] = {}
    sending: dict[str, _EventOrders] = {}
    """The orders of the mail that was begun at `sending_ms`, until it is queued for every member."""
    sending_ms: int = 0
    earliest_ms: int = 0
    """The earliest time of the next mail."""
    positions: dict[int, tuple[int, int]] = {}
    """The position of each partition's last order, because facts can arrive twice."""
    recent: list[str] = []
    """The ids of the last orders, because a booking of several dates holds its orders twice."""

    def add(self, order: _NewOrder, now_ms: int) -> None:
        last = self.positions.get(order.partition, (0, 0))
        is_from_wrong_clock = last[0] > now_ms + limits.ORDER_MAIL_GAP_MS
        if (order.position <= last and not is_from_wrong_clock) or order.id in self.recent:
            return
        self.positions[order.partition] = order.position
        self.recent = [*self.recent, order.id][-_REMEMBERED_ORDERS:]
        totals = self.waiting.setdefault(order.event, _EventOrders(order.id))
        totals.count += 1
        totals.unpaid += order.is_unpaid
        totals.total_minor += order.total_minor
        totals.items = dict(Counter(totals.items) + Counter(order.ticket_types))

    def begin_mail(self, now_ms: int) -> bool:
        """Move the waiting orders to `sending`, if a mail is due."""
        gap_ms = limits.ORDER_MAIL_GAP_MS
        # A wait of more than one gap comes from a wrong clock.
        if self.sending or not self.waiting or 0 < self.earliest_ms - now_ms <= gap_ms:
            return False
        self.sending, self.waiting, self.sending_ms = self.waiting, {}, now_ms
        # Each mail costs one gap, and a quiet time saves up for a few mails.
        saved_since_ms = now_ms - (limits.ORDER_MAILS_AT_ONCE - 1) * gap_ms
        self.earliest_ms = min(max(self.earliest_ms, saved_since_ms), now_ms) + gap_ms
        return True


class OrderLine(NamedTuple):
    """An event's new orders. `url` leads to the order, or to the event's people if there are several."""

    url: str
    label: str
    items: str
    total: str
    unpaid: int


@dataclass(frozen=True)
class NewOrdersMail(DirectMail):
    kind = NoticeKind.NEW_ORDERS
    console: str
    url: str
    lines: Sequence[OrderLine]
    orders: int


class OrderMails:
    """Without the console, there is no `team`, and the reaction only moves its cursors."""

    def __init__(
        self,
        reactions: ReactionStore,
        signer: Signer,
        settings: LiveSettings,
        team: Team | None,
        tasks: TaskList,
    ) -> None:
        ports = reactions.ports
        self._clock = ports.clock
        self._queries = ports.queries
        self._settings = settings
        self._team = team
        self._tasks = tasks
        # Each organization has one record, whose id is the organization's name.
        self._outboxes = RecordStore(ports.documents, signer, ports.entropy, "order_mails", _Outbox)
        self.reaction = OptionalReaction(
            ReactionName.ORDER_MAILS, reactions, _SEATING_FACTS, self._is_wanted, self._add, _GATHER_S
        )

    async def _subscribers(self, organizer: str) -> list[Subscriber]:
        subscribers = await self._team.subscribers(organizer) if self._team else []
        return [subscriber for subscriber in subscribers if subscriber.wants_orders]

    async def _is_wanted(self, organizer: str) -> bool:
        return bool(await self._subscribers(organizer))

    async def _add(self, organizer: str, facts: Sequence[NumberedFact]) -> None:
        now_ms = self._clock.now_ms()
        fresh = [
            order for order in map(_new_order, facts) if order and now_ms - order.position[0] < _NEW_FOR_MS
        ]
        if not fresh or not await self._is_wanted(organizer):
            return

        def with_orders(stored: _Outbox | None) -> _Outbox:
            outbox = stored or _Outbox()
            for order in fresh:
                outbox.add(order, now_ms)
            return outbox

        await self._outboxes.update(organizer, organizer, with_orders, now_ms)
        self._tasks.changed_organizers.add(organizer)

    async def send_due(self, organizer: str) -> None:
        """Queue the mail that is due, if any. Safe after a crash, and in several processes at once."""
        record = await self._outboxes.get(organizer, organizer)
        if record is not None and record.value.begin_mail(self._clock.now_ms()):
            # After a conflict, either another process sends the mail, or a new order asks for another review.
            record = await self._outboxes.change(record, record.value)
        if record is None or not record.value.sending:
            return
        sending_ms = record.value.sending_ms
        await self._send(organizer, record.value.sending, sending_ms)

        def without_mail(outbox: _Outbox | None) -> _Outbox | None:
            if outbox is None or outbox.sending_ms != sending_ms:
                return None
            return msgspec.structs.replace(outbox, sending={})

        await self._outboxes.update(organizer, organizer, without_mail, sending_ms)

    async def _send(self, organizer: str, by_event: dict[str, _EventOrders], at_ms: int) -> None:
        assert self._team is not None, "only the console's task review sends mails"
        console = f"{self._settings.current.base_url}/console"
        specs = {event: view.event.spec for event in by_event if (view := await self._queries.event(event))}
        for subscriber in await self._subscribers(organizer):
            if events := [event for event in specs if subscriber.key.can_access_event(event)]:
                fmt = news_formatter(subscriber.language, specs[events[0]].title.default, at_ms)
                lines = [
                    _line(by_event[event], specs[event], fmt, f"{console}/events/{event}/people")
                    for event in events[:NEWS_LINES_MAX]
                ]
                url = lines[0].url if len(lines) == 1 else console
                count = sum(by_event[event].count for event in events)
                mail = NewOrdersMail(fmt.language, console, url, lines, count)
                await self._team.send_mail(subscriber.member, mail, f"orders {at_ms}")


def _line(orders: _EventOrders, spec: EventSpec, fmt: Formatter, people_url: str) -> OrderLine:
    items = [
        f"{orders.items[ticket_type.key]} × {ticket_type.title.best(fmt.language)}"
        for ticket_type in spec.ticket_types
        if ticket_type.key in orders.items
    ]
    total = fmt.money(orders.total_minor, spec.ticket_types[0].currency) if orders.total_minor else ""
    url = f"{people_url}/{orders.first_order}" if orders.count == 1 else people_url
    return OrderLine(url, event_label(spec, fmt), ", ".join(items), total, orders.unpaid)


def _new_order(numbered: NumberedFact) -> _NewOrder | None:
    fact, order = numbered.fact, numbered.fact.registration
    if fact.reason == DATE_CHANGED or order is None or not _is_new(order):
        return None
    ticket_types = tuple(unit.ticket_type for unit in order.priced_units())
    position = numbered.log_time_ms, numbered.seq
    is_unpaid = order.status is RegistrationStatus.HELD
    return _NewOrder(
        numbered.partition, position, fact.event, order.id, ticket_types, order.total_minor(), is_unpaid
    )


def _is_new(order: Registration) -> bool:
    """Whether an order that has just got its seats, or was confirmed, is news.

    An order by bank transfer is news before its money arrives. Other reservations are often abandoned, and
    count once they are confirmed. Imported, rebooked and test orders never do.
    """
    if order.source is Source.IMPORT or order.first_sold_ms or order.is_test_mode:
        return False
    was_held_for_transfer = (
        order.hold_number and order.payment and order.payment.method is PaymentMethod.TRANSFER
    )
    return order.status is (
        RegistrationStatus.HELD if was_held_for_transfer else RegistrationStatus.CONFIRMED
    )
