"""Stores how organizers look: a record for each organizer, and one for each event that differs."""

from __future__ import annotations

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.ports.branding import Branding
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy
from veltrix.records.cache import RecentRecords
from veltrix.records.store import Record, Records

_ORGANIZER = "organizer"
"""The id of the organizer's own record. Others have the ids of events."""


class StoredBranding(msgspec.Struct, frozen=True, omit_defaults=True):
    """A branding as it is stored. What is empty is the organizer's, or Veltrix's. `logo` and `picture` are
    names of images, which have their sizes. The dates of a series look as its record, `same_as`."""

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
    """The port `Brandings`, and the changes to it."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._clock = clock
        self._records = Records(documents, signer, entropy, "branding", StoredBranding)
        self._recent = RecentRecords(self._records, clock, StoredBranding())

    async def find(self, organizer: str, event: str = "") -> Branding:
        """The branding of an event, or of its organizer."""
        general = await self._recent.get(organizer, _ORGANIZER)
        special = await self._recent.get(organizer, event) if event else StoredBranding()
        if special.same_as:
            special = await self._recent.get(organizer, special.same_as)
        logo = special.logo or general.logo
        width, height = size_in(logo) if logo else (0, 0)
        picture = special.picture or general.picture
        picture_size = size_in(picture) if picture else (0, 0)
        return Branding(
            special.name or general.name,
            image_path(organizer, logo) if logo else "",
            width,
            height,
            special.colour or general.colour,
            special.contact or general.contact,
            special.imprint or general.imprint,
            special.privacy or general.privacy,
            image_path(organizer, picture) if picture else "",
            *picture_size,
            special.address or general.address,
            special.terms or general.terms,
        )

    async def stored(self, organizer: str, event: str = "") -> StoredBranding:
        """What is stored for an organizer or an event."""
        found = await self._records.get(organizer, event or _ORGANIZER)
        if found is not None and found.value.same_as:
            found = await self._records.get(organizer, found.value.same_as)
        return StoredBranding() if found is None else found.value

    async def save(self, organizer: str, event: str, branding: StoredBranding) -> bool:
        """Replace it; False if somebody else did so at the same time."""
        record = event or _ORGANIZER
        known: Record[StoredBranding] | None = await self._records.get(organizer, record)
        now_ms = self._clock.now_ms()
        saved = await self._records.put(organizer, record, known, branding, now_ms, event=event)
        self._recent.forget(organizer, record)
        return saved

    async def images(self, organizer: str) -> set[str]:
        """The names of the images that are in use."""
        used, before = set[str](), None
        while found := await self._records.page(organizer, limits.PAGE_MAX_ROWS, before=before):
            used |= {name for each in found for name in (each.value.logo, each.value.picture)}
            before = found[-1].document.created_ms, found[-1].id
        return used


def image_path(organizer: str, name: str) -> str:
    """Where browsers and mail programs load an image."""
    return f"/images/{organizer}/{name}"


def size_in(name: str) -> tuple[int, int]:
    """Width and height of an image, which its name ends with: `…-320x80.png`."""
    width, _, height = name.rpartition("-")[2].partition(".")[0].partition("x")
    return int(width), int(height)
