"""Stores the branding of pages and mails (name, logo, colour, legal links): one record for each organizer,
and one for each event that overrides it."""

from __future__ import annotations

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.ports.branding import Branding
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy
from veltrix.records.cache import RecordCache
from veltrix.records.store import Record, RecordStore

_ORGANIZER = "organizer"
"""The id of the organizer's own record. The other records have the id of their event."""


class StoredBranding(msgspec.Struct, frozen=True, omit_defaults=True):
    """Empty fields fall back to the organizer's branding, then to Veltrix's. `logo` and `picture` are image
    names, which include the size. For an occurrence, `same_as` names the record of its series."""

    name: str = ""
    logo: str = ""
    colour: str = ""
    contact: str = ""
    imprint: str = ""
    privacy: str = ""
    picture: str = ""
    address: str = ""
    terms: str = ""
    same_as: str = ""


class BrandingStore:
    """Implements the port `Brandings`, and saves changes."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "branding", StoredBranding)
        self._recent = RecordCache(self._records, clock, StoredBranding())

    async def find(self, organizer: str, event: str = "") -> Branding:
        """The effective branding of an event, or of the organizer. Cached for a few seconds."""
        default = await self._recent.get(organizer, _ORGANIZER)
        override = await self._recent.get(organizer, event) if event else StoredBranding()
        if override.same_as:
            override = await self._recent.get(organizer, override.same_as)
        logo = override.logo or default.logo
        width, height = image_size_from_name(logo) if logo else (0, 0)
        picture = override.picture or default.picture
        picture_size = image_size_from_name(picture) if picture else (0, 0)
        return Branding(
            override.name or default.name,
            image_path(organizer, logo) if logo else "",
            width,
            height,
            override.colour or default.colour,
            override.contact or default.contact,
            override.imprint or default.imprint,
            override.privacy or default.privacy,
            image_path(organizer, picture) if picture else "",
            *picture_size,
            override.address or default.address,
            override.terms or default.terms,
        )

    async def stored(self, organizer: str, event: str = "") -> StoredBranding:
        """The stored values of an organizer or event, uncached and without fallbacks."""
        record = await self._records.get(organizer, event or _ORGANIZER)
        if record is not None and record.value.same_as:
            record = await self._records.get(organizer, record.value.same_as)
        return StoredBranding() if record is None else record.value

    async def save(self, organizer: str, event: str, branding: StoredBranding) -> bool:
        """Replace the branding; False after a concurrent change."""
        record_id = event or _ORGANIZER
        existing: Record[StoredBranding] | None = await self._records.get(organizer, record_id)
        now_ms = self._clock.now_ms()
        saved = await self._records.put(organizer, record_id, existing, branding, now_ms, event=event)
        self._recent.invalidate(organizer, record_id)
        return saved

    async def images(self, organizer: str) -> set[str]:
        """The names of the images that are in use."""
        used, cursor = set[str](), None
        while page := await self._records.page(organizer, limits.PAGE_MAX_ROWS, before=cursor):
            used |= {name for record in page for name in (record.value.logo, record.value.picture)}
            cursor = page[-1].document.created_ms, page[-1].id
        return used


def image_path(organizer: str, name: str) -> str:
    """Where browsers and mail programs load an image."""
    return f"/images/{organizer}/{name}"


def image_size_from_name(name: str) -> tuple[int, int]:
    """Width and height of an image, which its name ends with: `…-320x80.png`."""
    width, _, height = name.rpartition("-")[2].partition(".")[0].partition("x")
    return int(width), int(height)
