"""What the templates of badges, certificates and lists get beside the people."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

from veltrix.domain.event import Event, EventSpec
from veltrix.formatting.formats import calendar_day, span
from veltrix.formatting.sanitizing import prose
from veltrix.organizers.images import Images
from veltrix.printing.designs import BadgeDesign, CertificateDesign, ListDesign
from veltrix.printing.labels import Sheet
from veltrix.records.brandings import BrandingStore
from veltrix.texts import texts


class Layouts:
    """Fills in what an event's documents have in common, in a language."""

    def __init__(self, brandings: BrandingStore, images: Images) -> None:
        self._brandings = brandings
        self._images = images

    async def badges(self, event: Event, design: BadgeDesign, sheet: Sheet, language: str) -> dict[str, Any]:
        """The data of badges on a sheet."""
        title = prose(event.spec.title.best(language))
        return {
            "title": title,
            "language": language,
            "heading": title if design.title else "",
            "with_ticket": design.ticket,
            "with_addons": design.addons,
            "sheet": sheet._asdict(),
            "skip": 0,
            "logo": await self._logo(event) if design.logo else None,
        }

    async def certificates(
        self, event: Event, design: CertificateDesign, paper: str, language: str
    ) -> dict[str, Any]:
        """The data of certificates. Where the texts of the design are empty, they are the usual ones."""
        spec, words = event.spec, texts(language, "console")["certificates"]
        title = prose(spec.title.best(language))
        place = prose(spec.venue.best(language)) if spec.venue else ""
        text = design.text or words["text" if place else "text_without_place"]
        for name, value in {"event": title, "dates": _dates(spec, language), "place": place}.items():
            text = text.replace(f"{{{name}}}", value)
        branding = await self._brandings.find(event.organizer, event.id)
        return {
            "title": title,
            "language": language,
            "paper": paper,
            "heading": design.heading or words["heading"],
            "text": text,
            "signer": design.signer or branding.name,
            "place": words["place"],
            "logo": await self._logo(event) if design.logo else None,
        }

    def lists(self, event: Event, design: ListDesign, paper: str, language: str) -> dict[str, Any]:
        """The data of a list."""
        spec, words = event.spec, texts(language, "console")["attendance"]
        question = next((each for each in spec.form.questions if each.key == design.question), None)
        return {
            "title": prose(spec.title.best(language)),
            "language": language,
            "paper": paper,
            "heads": [words["name"], words["ticket"], words["addons"]],
            "question": prose(question.label.best(language)) if question else None,
            "signature": words["signature"] if design.signature else None,
            "when": span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
        }

    async def _logo(self, event: Event) -> list[int] | None:
        """The logo on the event's pages, as bytes."""
        branding = await self._brandings.find(event.organizer, event.id)
        found = await self._images.content(branding.logo) if branding.logo else None
        return None if found is None else list(found)


def _dates(spec: EventSpec, language: str) -> str:
    """The first and the last day."""
    zone = ZoneInfo(spec.time_zone)
    days = [datetime.fromtimestamp(ms / 1000, zone).date() for ms in (spec.starts_ms(), spec.ends_ms() - 1)]
    return " – ".join(dict.fromkeys(calendar_day(day, language) for day in days))
