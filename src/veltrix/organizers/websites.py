"""The websites that may show an organizer's forms, and the events that the public list leaves out."""

from __future__ import annotations

import re
from typing import Annotated, Final
from urllib.parse import urlsplit

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.records.cache import RecentRecords
from veltrix.records.store import Records
from veltrix.web.operations import WEBSITE, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

_RECORD: Final = "organizer"
_HOST: Final = re.compile(r"[a-z0-9.-]+|\[[0-9a-f:.]+\]", re.ASCII)
"""Only what cannot be mistaken for another part of a content security policy."""


class Website(msgspec.Struct, forbid_unknown_fields=True):
    """Where your forms may be embedded, and what the public list leaves out.

    `sites` are websites such as `https://www.example.org`. `unlisted` has the ids of events that only people
    with their address find.
    """

    sites: Annotated[
        list[Annotated[str, Meta(max_length=limits.SITE_MAX_CHARS)]], Meta(max_length=limits.SITES_MAX)
    ] = []
    unlisted: Annotated[list[Annotated[str, Meta(max_length=64)]], Meta(max_length=limits.UNLISTED_MAX)] = []


_decoder = msgspec.json.Decoder(Website)
_SHOWN: Final = {200: Shape(Website, meaning="The settings")}


class Websites:
    """Handlers of these settings. Pages ask `find`."""

    def __init__(self, ports: Ports, settings: LiveSettings, signer: Signer) -> None:
        self._ports = ports
        self._settings = settings
        self._records = Records(ports.documents, signer, ports.entropy, "website", Website)
        self._recent = RecentRecords(self._records, ports.clock, Website())

    @Operation(
        "GET",
        "/v1/website",
        "getWebsite",
        "Read where your forms may be embedded",
        WEBSITE,
        scope=Scope.READ,
        answers=_SHOWN,
    )
    async def read(self, call: Call) -> Answer:
        """The organizer's settings."""
        call.query()
        found = await self._records.get(call.organizer_key.organizer, _RECORD)
        return json_answer(Website() if found is None else found.value)

    @Operation(
        "PUT",
        "/v1/website",
        "saveWebsite",
        "Say where your forms may be embedded",
        WEBSITE,
        "Only registration forms and free seats can be embedded, and only on these websites.",
        scope=Scope.WRITE,
        body=(Shape(Website, example={"sites": ["https://www.example.org"]}),),
        answers=_SHOWN,
    )
    async def save(self, call: Call) -> Answer:
        """Replace the settings."""
        call.query()
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        sites = [origin_of(site) for site in body.sites]
        faults = [FaultAt(f"/sites/{at}", "no_web_address") for at, site in enumerate(sites) if not site]
        if faults:
            raise invalid_body(*faults)
        wanted = Website(list(dict.fromkeys(sites)), list(dict.fromkeys(body.unlisted)))
        organizer = call.organizer_key.organizer
        known = await self._records.get(organizer, _RECORD)
        now_ms = self._ports.clock.now_ms()
        saved = await self._records.put(organizer, _RECORD, known, wanted, now_ms)
        self._recent.forget(organizer, _RECORD)
        if not saved:
            raise Problem("overloaded").retry_after(1)
        return json_answer(wanted)

    async def find(self, organizer: str) -> Website:
        """The settings of an organizer, a few seconds old at most."""
        return await self._recent.get(organizer, _RECORD)


def origin_of(address: str) -> str:
    """The website of an address, as browsers compare it: `https://www.example.org`. Empty if it has none.

    Without a scheme it is https. International names become ASCII.
    """
    given = address.strip().lower()
    try:
        parts = urlsplit(given if "://" in given else f"https://{given}")
        host, port = parts.hostname or "", parts.port
        named = f"[{host}]" if ":" in host else host.encode("idna").decode("ascii")
    except ValueError:  # UnicodeError is one
        return ""
    if parts.scheme not in ("http", "https") or not _HOST.fullmatch(named) or parts.username is not None:
        return ""
    usual = {"http": 80, "https": 443}[parts.scheme]
    return f"{parts.scheme}://{named}" + (f":{port}" if port and port != usual else "")
