"""Slugs for the readable URLs of series, such as `/series/acme/pottery`.

Earlier slugs keep working, because printed posters cannot change.
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.formats.formatting.name_matching import fold_with_umlauts
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.ports.registration import Ports

_SLUG: Final = re.compile(rf"[a-z0-9_-]{{1,{limits.SLUG_MAX_CHARS}}}", re.ASCII)
_SUFFIX_CHARS: Final = 8
"""How many characters of the series id are appended if all numbered slugs are taken."""
_NO_ORGANIZER: Final = ""
_NUMBERED_MAX: Final = 9
"""The highest number that is appended to make a slug unique, as in `pottery-9`."""


class SlugOwner(msgspec.Struct, frozen=True):
    series: str = ""


def series_path(organizer: str, series_id: str, slug: str) -> str:
    """Return the path of a series' public page. A stored series may not have a slug yet."""
    return f"/series/{organizer}/{slug}" if slug else f"/e/{organizer}/{series_id}"


class SeriesSlugs:
    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._clock = ports.clock
        self._records = RecordStore(ports.documents, signer, ports.entropy, "series-slug", SlugOwner)
        self._cache = RecordCache(self._records, ports.clock, SlugOwner())
        self._owners = RecordStore(ports.documents, signer, ports.entropy, "series-owner", str)
        self._owner_cache = RecordCache(self._owners, ports.clock, "")

    async def organizer_of(self, series_id: str) -> str:
        """Return the organizer for a URL that has only the series' id; empty if there is none."""
        return await self._owner_cache.get(_NO_ORGANIZER, series_id)

    async def register(self, organizer: str, series_id: str) -> None:
        """Make the series known to `organizer_of`. Idempotent."""
        if await self._owners.get(_NO_ORGANIZER, series_id) is None:
            await self._owners.add(
                self._owners.new(_NO_ORGANIZER, series_id, organizer, self._clock.now_ms())
            )
            self._owner_cache.invalidate(_NO_ORGANIZER, series_id)

    async def find(self, organizer: str, slug: str) -> str:
        """The id of the series with this slug; empty if there is none."""
        is_possible = organizer.isprintable() and _SLUG.fullmatch(slug)
        return (await self._cache.get(organizer, slug)).series if is_possible else ""

    async def generate(self, organizer: str, series_id: str, title: str) -> str:
        """Reserve and return a slug derived from the title, or "" if all candidates are taken. Idempotent."""
        words = re.sub(r"[^a-z0-9]+", "-", fold_with_umlauts(title)).strip("-")
        stem = words[: limits.SLUG_MAX_CHARS - _SUFFIX_CHARS - 1].rstrip("-") or "series"
        suffixes = [*range(2, _NUMBERED_MAX + 1), series_id[-_SUFFIX_CHARS:]]
        for slug in (stem, *(f"{stem}-{suffix}" for suffix in suffixes)):
            if await self._reserve(organizer, series_id, slug):
                return slug
        return ""

    async def choose(self, organizer: str, series_id: str, slug: str) -> None:
        """Reserve the slug that an organizer chose. Raises `Problem` invalid_body."""
        if not _SLUG.fullmatch(slug):
            raise invalid_body(FieldFault("/slug", "no_slug", {"given": slug}))
        used = await self._slugs_of_series(organizer, series_id)
        if slug not in used and len(used) == limits.SHORT_ADDRESSES_PER_EVENT_MAX:
            raise invalid_body(
                FieldFault("/slug", "many_entries", {"count": len(used) + 1, "most": len(used)})
            )
        if not await self._reserve(organizer, series_id, slug):
            raise invalid_body(FieldFault("/slug", "short_address_taken"))

    async def release(self, organizer: str, series_id: str) -> None:
        """Free the slugs of a dissolved series."""
        await self._owners.remove(_NO_ORGANIZER, series_id)
        for slug in await self._slugs_of_series(organizer, series_id):
            await self._records.remove(organizer, slug)
            self._cache.invalidate(organizer, slug)

    async def _slugs_of_series(self, organizer: str, series_id: str) -> list[str]:
        records = await self._records.page(organizer, limits.SHORT_ADDRESSES_PER_EVENT_MAX, about=series_id)
        return [record.id for record in records]

    async def _reserve(self, organizer: str, series_id: str, slug: str) -> bool:
        """Reserve the slug if it is free, and return whether it now belongs to this series."""
        owner = SlugOwner(series_id)
        await self._records.add(
            self._records.new(organizer, slug, owner, self._clock.now_ms(), about=series_id)
        )
        self._cache.invalidate(organizer, slug)
        stored = await self._records.get(organizer, slug)
        return stored is not None and stored.value == owner
