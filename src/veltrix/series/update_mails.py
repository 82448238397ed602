"""The mail about a change of many dates: one for each person, with all dates that they have booked."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec import UNSET

from veltrix.commands.booked_occurrences import was_paid
from veltrix.formatting.formats import day_and_time, minute, when
from veltrix.messaging.deliverability import MailReach, MailTrouble
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.messaging.direct_mails import Letters, mail_language
from veltrix.ports.system import Clock
from veltrix.series.updates import BookedDate, What


class ChangedOccurrence(NamedTuple):
    """`moved_from` is empty if it starts as before, and `full_refund_until` if no full refund is offered.
    `paid_by_other`: that refund would go to somebody other than the recipient."""

    url: str
    when: str
    venue: str
    moved_from: str
    full_refund_until: str
    paid_by_other: bool


@dataclass(frozen=True)
class SeriesChangedMail(DirectMail):
    """Booked occurrences have a new time or venue."""

    template = "series_changed"
    title: str
    occurrences: Sequence[ChangedOccurrence]


class CancelledOccurrence(NamedTuple):
    """`booked_with_pass`: the visit returns to the recipient's pass."""

    url: str
    when: str
    booked_with_pass: bool


@dataclass(frozen=True)
class SeriesCancelledMail(DirectMail):
    """Booked occurrences do not take place. `refunded`: payments for them are refunded without a request."""

    template = "series_cancelled"
    title: str
    occurrences: Sequence[CancelledOccurrence]
    refunded: bool


class SeriesMails:
    """Writes these mails."""

    def __init__(self, clock: Clock, mail_reach: MailReach, letters: Letters) -> None:
        self._clock = clock
        self._mail_reach = mail_reach
        self._letters = letters

    async def tell(
        self,
        organizer: str,
        email: str,
        name: str,
        locale: str,
        what: What,
        dates: Sequence[BookedDate],
        once: str,
    ) -> None:
        """Tell somebody what has become of their dates, unless they get no mail."""
        if await self._mail_reach.mail_trouble(organizer, email) in (MailTrouble.RETURNED, MailTrouble.OFF):
            return
        spec = dates[0].view.event.spec
        language = mail_language(locale, spec)
        title = spec.title.best(language)
        mail: DirectMail
        if what is What.CANCEL:
            refunded = any(date.refunds and was_paid(date.registration) for date in dates)
            mail = SeriesCancelledMail(
                language, title, [_cancelled(date, language) for date in dates], refunded
            )
        else:
            now_ms = self._clock.now_ms()
            mail = SeriesChangedMail(language, title, [_changed(date, language, now_ms) for date in dates])
        await self._letters.send(organizer, email, name, mail, once=f"{once} series")


def _cancelled(date: BookedDate, language: str) -> CancelledOccurrence:
    booked_with_pass = date.registration.visit is not UNSET and not date.guest
    return CancelledOccurrence(date.link, day_and_time(date.before, language), booked_with_pass)


def _changed(date: BookedDate, language: str, now_ms: int) -> ChangedOccurrence:
    spec, payment = date.view.event.spec, date.registration.payment
    offer, full_refund_until, paid_by_other = spec.full_refund, "", False
    if (
        offer is not None
        and now_ms < offer.until_ms
        and payment is not UNSET
        and date.registration.total_minor()
    ):
        full_refund_until = minute(offer.until_ms, spec.time_zone, language)
        paid_by_other = date.guest or payment.goes_to_giver()
    return ChangedOccurrence(
        url=date.link,
        when=when(spec, language),
        venue=spec.venue.best(language) if spec.venue else "",
        moved_from=day_and_time(date.before, language) if spec.starts_local != date.before else "",
        full_refund_until=full_refund_until,
        paid_by_other=paid_by_other,
    )
