"""Chooses and describes the upcoming events that news presents."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.domain.events.event import Event
from veltrix.domain.languages import canonical_tag
from veltrix.domain.orders.referrals import clean_referral
from veltrix.features.messaging.message_schemas import Message, MessageWords
from veltrix.features.series.slugs import series_path
from veltrix.formats.formatting.formats import language_of, local_day
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.mail_cards import event_card
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.referral_links import referral_query
from veltrix.ports.event_query import UPCOMING, EventQuery
from veltrix.ports.notification.admin_actions import MessageText, PresentedEvent
from veltrix.ports.paging import find_events
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

REFERRAL: Final = "news"
"""The beginning of the sources under which reports show the orders that come from news."""
_OFFERED_MAX: Final = 60
_SCANNED_MAX: Final = 2_000


@dataclass(frozen=True)
class EventPresenter:
    queries: Queries
    clock: Clock
    links: Links

    async def offered(self, organizer: str) -> list[Event]:
        """Return the next events that anybody can book. Of a series, only the next date is included."""
        offered, scanned = dict[str, Event](), 0
        query = EventQuery(organizer, UPCOMING, ends_after_ms=self.clock.now_ms())
        async for view in find_events(self.queries, query):
            spec, scanned = view.event.spec, scanned + 1
            if not (spec.invited_only or spec.sells_passes):
                offered.setdefault(spec.series.id if spec.series else view.event.id, view.event)
            if len(offered) == _OFFERED_MAX or scanned == _SCANNED_MAX:
                break
        return list(offered.values())

    async def load(self, organizer: str, ids: Sequence[str]) -> list[Event]:
        """Return the organizer's events with these ids, the earliest first."""
        views = await self.queries.events(EventQuery(organizer, ids=ids), "", len(ids)) if ids else []
        return [view.event for view in views]

    def is_upcoming(self, event: Event) -> bool:
        return event.status in UPCOMING and not event.spec.has_ended(self.clock.now_ms())

    def texts(
        self, texts: Mapping[str, MessageWords], events: Sequence[Event], referral: str = REFERRAL
    ) -> tuple[MessageText, ...]:
        """Return the news in each of its languages, with those of the events that are still to come."""
        upcoming = list(filter(self.is_upcoming, events))
        return tuple(
            MessageText(
                canonical_tag(locale),
                words.subject,
                words.text,
                tuple(
                    present(event, self._url(event, referral), locale, self.clock.now_ms())
                    for event in upcoming
                ),
            )
            for locale, words in texts.items()
        )

    def _url(self, event: Event, referral: str) -> str:
        url = self.links.event_page(event.id)
        if event.spec.series:
            url = self.links.file(series_path(event.organizer, event.spec.series.id, slug=""))
        return url + referral_query(referral, "?")


def present(event: Event, url: str, locale: str, now_ms: int) -> PresentedEvent:
    card = event_card(event.spec, locale, Formatter(language_of(locale), now_ms, read_later=True))
    return PresentedEvent(url, card.title, card.when, card.venue, event.id)


def referral_of(message: Message) -> str:
    """Return the source that the links of this news carry, such as `news-2027-01-13-our-next-term`."""
    prefix = f"{REFERRAL}-{local_day(message.changed_ms, 'UTC')}"
    subject = next(iter(message.body.texts.values())).subject
    return clean_referral(f"{prefix} {subject}") or prefix
