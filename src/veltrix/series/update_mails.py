"""The mail about a change of many dates: one for each person, with all dates that they have booked."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.commands.booked_occurrences import was_paid
from veltrix.commands.core import Core
from veltrix.formatting.formats import day_and_time, language_of, minute, when
from veltrix.messaging.deliverability import MailTrouble, mail_trouble
from veltrix.messaging.direct_mails import LetterLink, Letters, LetterText
from veltrix.series.updates import BookedDate, What
from veltrix.texts import texts


class SeriesMails:
    """Writes these mails."""

    def __init__(self, core: Core, letters: Letters) -> None:
        self._core = core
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
        if await mail_trouble(self._core, organizer, email) in (MailTrouble.RETURNED, MailTrouble.OFF):
            return
        spec = dates[0].view.event.spec
        languages = spec.languages
        language = language_of(locale, spec.title.default)
        language = language if not languages or language in languages else language_of(*languages)
        words = texts(language, "pages")
        links, now_ms = [], self._core.ports.clock.now_ms()
        for each in dates:
            now, venue = each.view.event.spec, each.view.event.spec.venue
            before = day_and_time(each.before, language)
            place = f" · {venue.best(language)}" if venue else ""
            if what is What.CANCEL:
                title, detail = before, words["series_mail_cancelled"]
                if each.registration.visit is not UNSET and not each.guest:
                    detail = f"{detail} · {words['card_visit_back']}"
            else:
                moved = now.starts_local != each.before
                title, detail = (
                    f"{when(now, language)}{place}",
                    words["series_mail_before"].format(time=before) if moved else "",
                )
                detail = " ".join(filter(None, (detail, _refund(each, language, now_ms))))
            links.append(LetterLink(each.link, words["series_mail_button"], title, detail))
        refunds = any(each.refunds and was_paid(each.registration) for each in dates)
        note = "refunds" if refunds else what.value
        if note == What.CANCEL.value and all(each.registration.visit and not each.guest for each in dates):
            note = "card"
        text = LetterText(
            language,
            words[f"series_mail_{what.value}"].format(title=spec.title.best(language)),
            words[f"series_mail_{what.value}_lead"],
            words[f"series_mail_{note}_note"],
            links,
        )
        await self._letters.send(organizer, email, name, text, once=f"{once} series")


def _refund(date: BookedDate, language: str, now_ms: int) -> str:
    """Who gets the full price back for a date that has changed; empty if nobody does, or it has no price."""
    spec, found = date.view.event.spec, date.registration
    offer = spec.full_refund
    if offer is None or offer.until_ms <= now_ms or found.payment is UNSET or not found.total_minor():
        return ""
    name = "full_refund_giver" if date.guest or found.payment.goes_to_giver() else "series_mail_refund"
    return str(texts(language, "pages")[name].format(time=minute(offer.until_ms, spec.time_zone, language)))
