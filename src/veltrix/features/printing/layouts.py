"""Builds the event-level data for the Typst templates of badges, certificates and attendance lists: titles,
texts and logo. `print_data.py` builds the data about attendees."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

from veltrix.domain.events.event import Event, EventSpec
from veltrix.features.organizers.images import ImageOperations
from veltrix.features.printing.designs import BadgeDesign, CertificateDesign, ListDesign
from veltrix.features.printing.labels import LabelSheet
from veltrix.formats.formatting.formats import format_day, format_event_span, language_of, written_languages
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.formats.texts import CONSOLE_LANGUAGES, texts
from veltrix.foundation.records.brandings import BrandingStore


class PrintLayouts:
    def __init__(self, brandings: BrandingStore, images: ImageOperations) -> None:
        self._brandings = brandings
        self._images = images

    async def badges(
        self, event: Event, design: BadgeDesign, sheet: LabelSheet, language: str
    ) -> dict[str, Any]:
        title = sanitize_multiline(event.spec.title.best(language))
        return {
            "title": title,
            "language": language,
            "heading": title if design.title else "",
            "with_ticket": design.ticket,
            "with_addons": design.addons,
            "sheet": sheet._asdict(),
            # The number of labels to leave blank on the first sheet.
            "skip": 0,
            "logo": await self._load_logo(event) if design.logo else None,
        }

    async def certificate_language(self, event: Event, design: CertificateDesign, preferred: str) -> str:
        """Choose among the organizer's languages. An organizer's own text is in the event's language."""
        branding = await self._brandings.find(event.organizer, event.id)
        offered = written_languages(branding.languages, event.spec.languages)
        translated = [language for language in offered if language in CONSOLE_LANGUAGES]
        of_event = event.spec.title.default
        return language_of(of_event if design.text else preferred, of_event, among=translated or (preferred,))

    async def certificates(
        self, event: Event, design: CertificateDesign, paper: str, language: str
    ) -> dict[str, Any]:
        """Return the template data for certificates, with defaults for the design's empty texts."""
        spec = event.spec
        translations = texts(language, "console")["certificates"]
        title = sanitize_multiline(spec.title.best(language))
        venue = sanitize_multiline(spec.venue.best(language)) if spec.venue else ""
        text = design.text or translations["text" if venue else "text_without_place"]
        for name, value in {
            "event": title,
            "dates": _format_date_range(spec, language),
            "place": venue,
        }.items():
            text = text.replace(f"{{{name}}}", value)
        branding = await self._brandings.find(event.organizer, event.id)
        return {
            "title": title,
            "language": language,
            "paper": paper,
            "heading": design.heading or translations["heading"],
            "text": text,
            "signer": design.signer or branding.name,
            "place": translations["place"],
            "logo": await self._load_logo(event) if design.logo else None,
        }

    def lists(self, event: Event, design: ListDesign, paper: str, language: str) -> dict[str, Any]:
        spec = event.spec
        translations = texts(language, "console")["attendance"]
        return {
            "title": sanitize_multiline(spec.title.best(language)),
            "language": language,
            "paper": paper,
            "heads": [translations["name"], translations["ticket"], translations["addons"]],
            "questions": [
                sanitize_multiline(question.label.best(language)) for question in design.questions(spec.form)
            ],
            "unpaid": translations["unpaid"],
            "signature": translations["signature"] if design.signature else None,
            "when": format_event_span(spec, language),
        }

    async def _load_logo(self, event: Event) -> list[int] | None:
        """Return the logo of the event's branding as a list of byte values, because template data is JSON."""
        branding = await self._brandings.find(event.organizer, event.id)
        content = await self._images.content(branding.logo) if branding.logo else None
        return None if content is None else list(content)


def _format_date_range(spec: EventSpec, language: str) -> str:
    """Format the event's first and last day."""
    if not spec.has_date():
        return format_event_span(spec, language)
    zone = ZoneInfo(spec.time_zone)
    # Subtract 1 ms, so that an event that ends at midnight does not include the next day.
    days = [
        datetime.fromtimestamp(ms / 1000, zone).date()
        for ms in (spec.planned_start_ms(), spec.planned_end_ms() - 1)
    ]
    return " – ".join(dict.fromkeys(format_day(day, language) for day in days))
