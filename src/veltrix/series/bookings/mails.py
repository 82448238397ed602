"""The mails about several dates that somebody has booked together."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from msgspec import UNSET

from veltrix.commands.booked_occurrences import DateTogether, is_same_person, not_called_off
from veltrix.commands.core import Core
from veltrix.domain.event import EventSpec
from veltrix.domain.money.refunds import undecided_minor
from veltrix.domain.passes import cards_of
from veltrix.domain.registration import ACTIVE, PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.rules.bookings import awaits_payment
from veltrix.formatting.formats import amount, day_and_time, language_of, minute, span
from veltrix.messaging.deliverability import MailTrouble, mail_trouble
from veltrix.messaging.direct_mails import LetterLink, Letters, LetterText
from veltrix.records.bookings import Booking
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.series.bookings.bank_transfer import transfer_view
from veltrix.series.bookings.refund_methods import coming_back, owed_by_way
from veltrix.series.bookings.refund_terms import BookedSpec, date_terms
from veltrix.texts import texts

_SINGLE: Final = 1
Booked = Sequence[tuple[Registration, EventSpec]]
"""Dates with their events, the earliest first."""


class BookingMails:
    """Writes these mails."""

    def __init__(self, core: Core, letters: Letters) -> None:
        self._core = core
        self._letters = letters

    async def tell(self, organizer: str, booking: str, value: Booking) -> None:
        """Mail somebody until when to pay for their dates, and later which they have, each once. A single one
        that is confirmed has a mail of its own."""
        core = self._core
        found = [await core.ports.queries.registration(each.registration) for each in value.dates]
        dates = [
            each for each in found if each is not None and each.status in ACTIVE and not each.is_passed_on
        ]
        dates = await not_called_off(core, dates)
        dates = [each for each in dates if await is_same_person(core, dates[0], each)]
        unpaid = [each for each in dates if awaits_payment(each)]
        if not dates or (not unpaid and len(value.dates) <= _SINGLE):
            return
        specs = [(await core.event_cache.find(each.event)).event.spec for each in dates]
        booked = sorted(zip(dates, specs, strict=True), key=lambda pair: pair[1].starts_ms())
        write = self._to_pay if unpaid else self._confirmed
        await self._send(organizer, booked, write, f"{booking} {'held' if unpaid else 'dates'}")

    async def tell_done(
        self, organizer: str, job: str, dates: Sequence[DateTogether], paid_minor: int, due_minor: int
    ) -> None:
        """Mail somebody that one payment for all their dates has arrived, or was taken back as a mistake, or
        that they gave the dates back. `due_minor` is left to pay, also for dates that got nothing."""
        booked = [(each.registration, each.event.spec) for each in dates]
        paid = partial(self._paid, paid_minor=paid_minor, due_minor=due_minor)
        await self._send(organizer, booked, paid if paid_minor else self._given_back, job)

    async def tell_money(
        self, organizer: str, once: str, dates: Sequence[DateTogether], sent_minor: int
    ) -> None:
        """Mail somebody that so much was sent back for dates that they do not have any more, or with 0 what
        the organizer has decided about their money."""
        booked = [(each.registration, each.event.spec) for each in dates]
        await self._send(organizer, booked, partial(self._money, sent_minor=sent_minor), once)

    async def tell_address(self, organizer: str, once: str, dates: Sequence[DateTogether]) -> None:
        """Mail somebody whose address was corrected the new links to their card and their dates to come."""
        now_ms = self._core.ports.clock.now_ms()
        booked = [(each.registration, each.event.spec) for each in dates if each.stands]
        cards = [(each, spec) for each, spec in booked if cards_of(spec, each)]
        coming = [pair for pair in booked if pair not in cards and pair[1].ends_ms() > now_ms]
        if cards or coming:
            coming.sort(key=lambda pair: pair[1].starts_ms())
            await self._send(organizer, [*cards, *coming], self._new_links, once)

    async def _send(
        self, organizer: str, booked: Booked, write: Callable[[Booked, str], LetterText], once: str
    ) -> None:
        """Send a mail to whoever booked these dates, unless they get none."""
        core, (first, spec) = self._core, booked[0]
        person = (await decrypt_registrations(core.ports.vault, [first]))[0].person
        if person is None or not person.email:
            return
        if await mail_trouble(core, organizer, person.email) in (MailTrouble.RETURNED, MailTrouble.OFF):
            return
        facts = write in (self._to_pay, self._confirmed)
        languages = spec.languages
        language = language_of(person.locale, spec.title.default)
        language = language if not languages or language in languages else language_of(*languages)
        text = write(booked, language)
        if facts:
            text = text._replace(facts=await self._facts(booked, language))
        await self._letters.send(organizer, person.email, person.name, text, once=once)

    async def _facts(self, booked: Booked, language: str) -> list[str]:
        """Where the dates are, how they are paid, and what comes back for them."""
        words, now_ms = texts(language, "pages"), self._core.ports.clock.now_ms()
        colon, dates, found = texts(language, "formats")["colon"], [BookedSpec(*each) for each in booked], []
        if places := _places(booked, language):
            found.append(f"{words['where']}{colon} {' · '.join(places)}")
        methods = {
            each.payment.method for each, _ in booked if each.payment is not UNSET and each.total_minor()
        }
        if PaymentMethod.AT_DOOR in methods:
            found.append(words["pay_at_door_only"])
        events = [(await self._core.event_cache.find(each.event)).event for each, _ in booked]
        together = [DateTogether(each, event) for (each, _), event in zip(booked, events, strict=True)]
        transfer = transfer_view(together, language, now_ms)
        found += [] if transfer is None else transfer.lines(language)
        first = None if await self._core.is_alone(events[0]) else dates[0]
        terms = [(each, date_terms(each, first, now_ms, language)) for each in dates]
        if len({text for _, text in terms}) == 1:
            found.append(terms[0][1])
        else:
            found += [
                f"{day_and_time(each.spec.starts_local, language)}{colon} {text}"
                for each, text in terms
                if text
            ]
        return [each for each in found if each]

    def _paid(self, booked: Booked, language: str, paid_minor: int, due_minor: int) -> LetterText:
        """That money has arrived or was taken back, and what is left to pay."""
        words, currency = texts(language, "pages"), booked[0][0].seats[0].currency
        gone = all(each.status not in ACTIVE for each, _ in booked)  # so they may have moved since
        note = words["booking_paid_gone"] if gone else ""
        lead = words["booking_late_lead" if gone else "booking_paid_lead"]
        return LetterText(
            language,
            words["booking_paid" if paid_minor > 0 else "booking_unpaid"].format(
                title=_titles(booked, language)
            ),
            (lead if paid_minor > 0 else words["booking_unpaid_lead"]).format(
                amount=amount(abs(paid_minor), currency, language), dates=_days(booked, language)
            ),
            words["booking_paid_due"].format(due=amount(due_minor, currency, language))
            if due_minor
            else note,
            [LetterLink(self._page(booked[0][0]), words["booking_page"])],
        )

    def _given_back(self, booked: Booked, language: str) -> LetterText:
        """Which dates somebody does not have any more."""
        words = texts(language, "pages")
        gone = [each for each in booked if each[0].status not in ACTIVE]
        return LetterText(
            language,
            words["booking_gone"].format(title=_titles(booked, language)),
            words["booking_gone_lead"].format(dates=_days(gone, language)),
            _coming_back(gone, language) or words["booking_gone_note"],
            [LetterLink(self._page(booked[0][0]), words["booking_page"])],
        )

    def _money(self, booked: Booked, language: str, sent_minor: int) -> LetterText:
        """What was sent back, or what is kept and what comes back. It names no days: the dates may have
        moved since somebody had them."""
        words = texts(language, "pages")
        sent = amount(sent_minor, booked[0][0].seats[0].currency, language)
        return LetterText(
            language,
            words["booking_sent" if sent_minor else "booking_decided"].format(
                title=_titles(booked, language)
            ),
            words["booking_sent_lead" if sent_minor else "booking_decided_lead"].format(amount=sent),
            "" if sent_minor else _coming_back(booked, language),
            [LetterLink(self._page(booked[0][0]), words["booking_page"])],
        )

    def _to_pay(self, booked: Booked, language: str) -> LetterText:
        """Until when the dates are held, and where one payment for all begins."""
        words, (first, spec) = texts(language, "pages"), booked[0]
        deadline_ms = min(each.hold_deadline_ms or 0 for each, _ in booked)
        return LetterText(
            language,
            words["booking_held"].format(title=_titles(booked, language)),
            words["booking_held_lead"].format(
                deadline=minute(deadline_ms, spec.time_zone, language),
                dates=_days(booked, language),
            ),
            words["booking_held_note"].format(total=_total(booked, language)),
            [LetterLink(self._page(first), words["pay_at_once"])],
        )

    def _confirmed(self, booked: Booked, language: str) -> LetterText:
        """All dates, each with the link to its ticket."""
        words = texts(language, "pages")
        one = len(booked) == _SINGLE  # the others were given back or cancelled
        differ = len(_places(booked, language)) > 1
        links = [
            LetterLink(
                self._page(each),
                words["your_ticket"],
                span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
                " · ".join([spec.title.best(language), *_places([(each, spec)] if differ else [], language)]),
            )
            for each, spec in booked
        ]
        costs = any(each.total_minor() for each, _ in booked)
        practice = (
            f" {words['practice_ticket']}. {words['practice_ticket_note']}"
            if booked[0][0].is_practice
            else ""
        )
        return LetterText(
            language,
            words["booking_mail_one" if one else "booking_mail"].format(
                count=len(booked), title=_titles(booked, language)
            ),
            words["booking_mail_lead_one" if one else "booking_mail_lead"] + practice,
            words["booking_mail_total_one" if one else "booking_mail_total"].format(
                total=_total(booked, language)
            )
            if costs
            else words["booking_mail_note"],
            links,
        )

    def _new_links(self, booked: Booked, language: str) -> LetterText:
        """The links that replace those which went to another address."""
        words = texts(language, "pages")
        links = [
            LetterLink(self._page(each), words["booking_page"], spec.title.best(language))
            if cards_of(spec, each)
            else LetterLink(
                self._page(each),
                words["your_ticket" if each.status is RegistrationStatus.CONFIRMED else "booking_page"],
                span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
                spec.title.best(language),
            )
            for each, spec in booked
        ]
        subject = words["address_links"].format(title=_titles(booked[-1:], language))
        return LetterText(language, subject, words["address_links_lead"], words["booking_mail_note"], links)

    def _page(self, registration: Registration) -> str:
        core = self._core
        return core.links.page(core.signer.link(registration.id, registration.holder))


def _titles(booked: Booked, language: str) -> str:
    """What was booked: mostly the same on all dates."""
    return ", ".join(dict.fromkeys(spec.title.best(language) for _, spec in booked))


def _places(booked: Booked, language: str) -> list[str]:
    """Where the dates are: mostly all at one place."""
    return list(dict.fromkeys(spec.venue.best(language) for _, spec in booked if spec.venue is not None))


def _days(booked: Booked, language: str) -> str:
    return " · ".join(day_and_time(each.starts_local, language) for _, each in booked)


def _coming_back(gone: Booked, language: str) -> str:
    """What is kept of dates that were given back, what comes back, and how; empty if nothing was paid, or the
    organizer still decides."""
    dates = [each for each, _ in gone]
    if not dates or any(undecided_minor(each) for each in dates):
        return ""
    currency, kept_minor = dates[0].seats[0].currency, sum(each.kept_minor() for each in dates)
    kept = texts(language, "pages")["back_kept"].format(amount=amount(kept_minor, currency, language))
    return f"{kept if kept_minor else ''} {coming_back(owed_by_way(dates), currency, language)}".strip()


def _total(booked: Booked, language: str) -> str:
    return amount(sum(each.total_minor() for each, _ in booked), booked[0][0].seats[0].currency, language)
