"""Stores the branding of pages and mails: name, logo, colour and legal links.

Each field comes from the event's record if it is set there, and otherwise from the organizer's. The events of
a series share one record, to which their own records point with `same_as`. If the contact e-mail or the
postal address is still empty, it comes from the seller's details on the organizer's invoices.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.organizer_names import FORMER_CANARY_ORGANIZER
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.branding import Branding
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_ORGANIZER_RECORD_ID = "organizer"
"""The id of the organizer's own record. The other records have the id of their event."""


INVOICE_DETAILS: Final = "invoice_details"
"""The record kind of the seller's name and address, as printed on invoices."""
INVOICE_DETAILS_ID: Final = "details"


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
    region: str = ""
    languages: tuple[str, ...] = ()
    aliases: tuple[str, ...] = ()
    """The organizer's current alias, followed by the earlier ones."""

    @property
    def alias(self) -> str:
        return self.aliases[0] if self.aliases else ""


class BrandingStore:
    """Implements the port `Brandings`, and saves changes."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "branding", StoredBranding)
        self._cache = RecordCache(self._records, clock, StoredBranding())
        self._invoice_details = RecordStore(documents, signer, entropy, INVOICE_DETAILS, dict[str, Any])
        self._invoice_details_cache = RecordCache(self._invoice_details, clock, {})

    async def find(self, organizer: str, event: str = "") -> Branding:
        """Return the effective branding of an event, or of the organizer. Cached for a few seconds."""
        default = await self._cache.get(organizer, _ORGANIZER_RECORD_ID)
        if not (default.contact and default.address):
            default = _with_seller(
                default, await self._invoice_details_cache.get(organizer, INVOICE_DETAILS_ID)
            )
        override = await self._cache.get(organizer, event) if event else StoredBranding()
        if override.same_as:
            override = await self._cache.get(organizer, override.same_as)
        logo = override.logo or default.logo
        width, height = image_size_from_name(logo) if logo else (0, 0)
        picture = override.picture or default.picture
        picture_size = image_size_from_name(picture) if picture else (0, 0)
        return Branding(
            override.name or default.name or default.alias,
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
            override.region or default.region,
            override.languages or default.languages,
            default.alias,
        )

    async def aliases(self) -> tuple[str, ...]:
        """Return the aliases of the only organizer that can have any. Cached for a few seconds."""
        # This name is meant for the test events of `veltrix doctor`. An organization
        # that has it can show an alias instead.
        return (await self._cache.get(FORMER_CANARY_ORGANIZER, _ORGANIZER_RECORD_ID)).aliases

    async def stored(self, organizer: str, event: str = "") -> StoredBranding:
        """Load an organizer's branding or an event's overrides, bypassing the cache."""
        record = await self._records.get(organizer, event or _ORGANIZER_RECORD_ID)
        if record is not None and record.value.same_as:
            record = await self._records.get(organizer, record.value.same_as)
        branding = StoredBranding() if record is None else record.value
        details = None if event else await self._invoice_details.get(organizer, INVOICE_DETAILS_ID)
        return branding if details is None else _with_seller(branding, details.value)

    async def save(self, organizer: str, event: str, branding: StoredBranding) -> bool:
        """Replace the branding; False after a concurrent change."""
        record_id = event or _ORGANIZER_RECORD_ID
        existing: Record[StoredBranding] | None = await self._records.get(organizer, record_id)
        now_ms = self._clock.now_ms()
        saved = await self._records.put(organizer, record_id, existing, branding, now_ms, event=event)
        self._cache.invalidate(organizer, record_id)
        return saved

    async def share_contact(self, organizer: str, contact: str) -> None:
        """Copy the contact address to the invoice details, if those exist."""
        details = await self._invoice_details.get(organizer, INVOICE_DETAILS_ID)
        if details is not None and details.value.get("email") != contact:
            await self._invoice_details.change(details, details.value | {"email": contact})

    async def sync_with_invoice_details(
        self, organizer: str, before: dict[str, Any], after: dict[str, Any]
    ) -> None:
        """Update the branding after the invoice details changed, in the fields where both had the same value.

        A differing name, contact or address stays, because it may be public on purpose.
        """
        self._invoice_details_cache.invalidate(organizer, INVOICE_DETAILS_ID)
        record = await self._records.get(organizer, _ORGANIZER_RECORD_ID)
        if record is None:
            return
        old, new = (_with_seller(StoredBranding(), details) for details in (before, after))
        # An emptied contact or address falls back to the new invoice details. The name has no such fallback,
        # so it is copied.
        branding = msgspec.structs.replace(
            record.value,
            name=after["name"] if record.value.name == before.get("name") else record.value.name,
            contact="" if new.contact and record.value.contact == old.contact else record.value.contact,
            address="" if new.address and record.value.address == old.address else record.value.address,
        )
        if branding != record.value:
            await self._records.change(record, branding)
            self._cache.invalidate(organizer, _ORGANIZER_RECORD_ID)

    async def images(self, organizer: str) -> set[str]:
        """Return the names of the images that are in use."""
        records = self._records.scan(organizer)
        return {name async for record in records for name in (record.value.logo, record.value.picture)}


def _with_seller(branding: StoredBranding, details: dict[str, Any]) -> StoredBranding:
    """Return the branding, with the invoices' contact and address where it has none."""
    if not details:
        return branding
    town = " ".join(filter(None, (details.get("postal_code"), details.get("city"))))
    address = ", ".join(filter(None, (details.get("street"), town)))[: limits.TEXT_MAX_CHARS]
    contact = branding.contact or mailable_email(details.get("email", "")) or ""
    return msgspec.structs.replace(branding, contact=contact, address=branding.address or address)


def image_path(organizer: str, name: str) -> str:
    """Where browsers and mail programs load an image."""
    return f"/images/{organizer}/{name}"


def image_size_from_name(name: str) -> tuple[int, int]:
    """Width and height of an image, which its name ends with: `…-320x80.png`."""
    width, _, height = name.rpartition("-")[2].partition(".")[0].partition("x")
    return int(width), int(height)
