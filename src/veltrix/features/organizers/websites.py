"""An organizer's website settings and their API operations: the origins that may embed the registration
forms, and the events that are hidden from the public list."""

from __future__ import annotations

import re
from typing import Annotated, Final
from urllib.parse import urlsplit

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.operations import WEBSITE, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_RECORD_ID: Final = "organizer"
_HOST: Final = re.compile(r"[a-z0-9.-]+|\[[0-9a-f:.]+\]", re.ASCII)
"""Allows only characters that cannot be mistaken for another part of a Content-Security-Policy."""


class Website(msgspec.Struct, forbid_unknown_fields=True):
    """The sites that may embed your forms, and your unlisted events.

    `sites` are websites such as `https://www.example.org`. `unlisted` has the ids of events that can only be
    reached by their URL.
    """

    sites: Annotated[
        list[Annotated[str, Meta(max_length=limits.SITE_MAX_CHARS)]], Meta(max_length=limits.SITES_MAX)
    ] = []
    unlisted: Annotated[list[Annotated[str, Meta(max_length=64)]], Meta(max_length=limits.UNLISTED_MAX)] = []


class WebsiteOperations:
    def __init__(self, documents: Documents, clock: Clock, entropy: Entropy, signer: Signer) -> None:
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "website", Website)
        self._cache = RecordCache(self._records, clock, Website())

    @Operation(
        "GET",
        "/v1/website",
        "getWebsite",
        "Read the sites that may embed your forms",
        WEBSITE,
        scope=Scope.READ,
        returns="The settings",
    )
    async def read(self, organizer: str) -> Website:
        record = await self._records.get(organizer, _RECORD_ID)
        return Website() if record is None else record.value

    @Operation(
        "PUT",
        "/v1/website",
        "saveWebsite",
        "Set the sites that may embed your forms",
        WEBSITE,
        "Only registration forms and free seats can be embedded, and only on these websites.",
        scope=Scope.WRITE,
        example={"sites": ["https://www.example.org"]},
        returns="The settings",
    )
    async def save(self, organizer: str, body: Website) -> Website:
        sites = [origin_of(site) for site in body.sites]
        faults = [
            FieldFault(f"/sites/{index}", "no_web_address") for index, site in enumerate(sites) if not site
        ]
        if faults:
            raise invalid_body(*faults)
        website = Website(list(dict.fromkeys(sites)), list(dict.fromkeys(body.unlisted)))
        existing = await self._records.get(organizer, _RECORD_ID)
        now_ms = self._clock.now_ms()
        saved = await self._records.put(organizer, _RECORD_ID, existing, website, now_ms)
        self._cache.invalidate(organizer, _RECORD_ID)
        if not saved:
            raise Problem("overloaded").retry_after(1)
        return website

    async def find(self, organizer: str) -> Website:
        """An organizer's settings for public pages, cached for a few seconds."""
        return await self._cache.get(organizer, _RECORD_ID)


def origin_of(address: str) -> str:
    """The origin of a URL, such as `https://www.example.org`; empty if the URL is invalid.

    The default scheme is https. International domain names are converted to ASCII.
    """
    url = address.strip().lower()
    try:
        parts = urlsplit(url if "://" in url else f"https://{url}")
        host, port = parts.hostname or "", parts.port
        ascii_host = f"[{host}]" if ":" in host else host.encode("idna").decode("ascii")
    except ValueError:  # includes UnicodeError
        return ""
    if parts.scheme not in ("http", "https") or not _HOST.fullmatch(ascii_host) or parts.username is not None:
        return ""
    default_port = {"http": 80, "https": 443}[parts.scheme]
    return f"{parts.scheme}://{ascii_host}" + (f":{port}" if port and port != default_port else "")
