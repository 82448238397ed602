"""Changes passes in the wallets of phones when their event or ticket changes, if the operator wants that.

A pass is recorded when a phone asks to hear of its changes, or when Google gets it. Facts say which passes to
look at. Whatever a lost fact has hidden is found by a look at each pass once a day, until the event is over.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from types import MappingProxyType
from typing import Final, NamedTuple, TypeVar

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError, Rejected, Unavailable
from veltrix.ports.registration import Ports
from veltrix.records.brandings import BrandingStore
from veltrix.records.store import Record, Records
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.site.common.registration_view import RegistrationViewer
from veltrix.site.tickets.wallet_content import pass_content
from veltrix.wallets.pass_content import PassContent, PassLinks, PassService
from veltrix.web.links import Links
from veltrix.web.problems import Problem

_log = get_logger("registration")
_ALL: Final = ""
"""Stands for the organizer: a phone has passes of many."""
_SERIAL: Final = re.compile(r"(reg_[0-9a-f]{32})-([0-9]{1,9})-([0-9]{1,9})", re.ASCII)
_GOOGLE: Final = "google/"
"""Begins the ids of the records of tickets that Google has."""
_LEASE_MS: Final = 60_000
_AGAIN_MS: Final = 60_000
_QUIET: Final = frozenset(
    {
        FactKind.SEAT_CHECKED_IN,
        FactKind.SEAT_CHECK_IN_UNDONE,
        FactKind.REGISTRATION_PAYMENT_RECORDED,
        FactKind.REGISTRATION_HOLD_EXTENDED,
    }
)
"""No pass shows them."""

T = TypeVar("T")


class Serial(NamedTuple):
    """What the serial number of a pass names."""

    registration: str
    seat: int
    holder: int


class KeptPass(msgspec.Struct, omit_defaults=True):
    """A pass in somebody's wallet. `phones` are the push tokens of iPhones, by device; Google needs none.

    `shown` is a hash of what the pass shows since `changed_ms`, and `untold` are the devices that do not know
    it yet.
    """

    language: str
    phones: dict[str, str] = {}
    shown: str = ""
    changed_ms: int = 0
    untold: list[str] = []


class KeptPhone(msgspec.Struct):
    """An iPhone, and the serial numbers of its passes."""

    passes: list[str]


def read_serial(text: str) -> Serial | None:
    """The content of a serial number; None for other texts."""
    found = _SERIAL.fullmatch(text)
    return None if found is None else Serial(found[1], int(found[2]), int(found[3]))


class WalletUpdates:
    """Records passes, and works on those that may have changed."""

    def __init__(
        self,
        ports: Ports,
        live_settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        brandings: BrandingStore,
    ) -> None:
        self._ports = ports
        self._live_settings = live_settings
        self._links = links
        self._event_cache = event_cache
        self._brandings = brandings
        settings = live_settings.current
        self.pushes, self.objects = settings.pass_pushes, settings.pass_objects
        self.passes = Records(ports.documents, links.signer, ports.entropy, "wallet-pass", KeptPass)
        self.phones = Records(ports.documents, links.signer, ports.entropy, "wallet-phone", KeptPhone)
        self._events: set[str] = set()
        self._registrations: set[str] = set()
        self._wake = asyncio.Event()
        self._stored: dict[str, str] = {}
        """Hashes of the events that Google has from this process, by their ids there."""

    def service(self, content: PassContent) -> PassService | None:
        """What an Apple pass has to know, so that it can change."""
        if self.pushes is None:
            return None
        url = f"{self._live_settings.current.base_url}/wallet/{content.language}"
        return PassService(url, self.token(content.serial))

    def token(self, serial: str) -> str:
        """The secret of a pass, with which its phone asks for changes."""
        key = hashlib.blake2b(self._links.signer.secret, person=b"veltrix-wallet").digest()
        return hashlib.blake2b(serial.encode(), key=key, digest_size=20).hexdigest()

    async def content(self, serial: Serial, language: str) -> PassContent | None:
        """What a pass shows now. It is void if the ticket is not valid or somebody else's by now; None if
        there is no such registration."""
        found = await self._ports.queries.registration(serial.registration)
        if found is None or serial.seat not in [each.number for each in found.seats]:
            return None
        event = (await self._event_cache.latest(found.event)).event
        (opened,) = await decrypt_registrations(self._ports.vault, [found])
        now_ms = self._ports.clock.now_ms()
        view = RegistrationViewer(
            found, event, opened, self._links.signer, self._links, language, now_ms
        ).view()
        seat = next((each for each in view.seats if each.number == serial.seat), None)
        if seat is None:
            return None
        branding = await self._brandings.find(event.organizer, event.id)
        made = pass_content(self._links, found, event, view, seat, branding, language)
        if made.holder != serial.holder:
            made = made._replace(holder=serial.holder, name="", code="", ticket="")
        return made

    async def add_phone(self, content: PassContent, device: str, push_token: str) -> bool:
        """Tell this iPhone of changes; False if it is told already."""
        serial, new = content.serial, False

        def with_phone(value: KeptPass | None) -> KeptPass:
            nonlocal new
            value = value or KeptPass(content.language, shown=_hash(content))
            new = device not in value.phones
            phones = [*(value.phones | {device: push_token}).items()]
            value.phones = dict(phones[-limits.PHONES_PER_PASS_MAX :])
            return value

        def with_pass(value: KeptPhone | None) -> KeptPhone:
            known = [each for each in (value.passes if value else []) if each != serial]
            return KeptPhone([*known, serial][-limits.PASSES_PER_PHONE_MAX :])

        await self._change_pass(serial, with_phone, content)
        await self._change(self.phones, device, with_pass, expires_ms=await self._until_ms(content.event))
        return new

    async def remove_phone(self, serial: str, device: str) -> None:
        """Tell this iPhone of no more changes of a pass."""
        while (known := await self.passes.get(_ALL, serial)) is not None and device in known.value.phones:
            del known.value.phones[device]
            if await self.passes.change(known, known.value) is not None:
                break
        while (phone := await self.phones.get(_ALL, device)) is not None and serial in phone.value.passes:
            phone.value.passes.remove(serial)
            if await self.phones.change(phone, phone.value) is not None:
                break

    async def short_link(self, content: PassContent, links: PassLinks, now_s: int) -> str:
        """The address that adds a ticket to Google's wallet. If tickets change there, Google gets it now.
        Raises the errors of the port."""
        if self.objects is None:
            return links.link(content, now_s)
        await self._put(content, links)

        def shown(value: KeptPass | None) -> KeptPass:
            return KeptPass(content.language, value.phones if value else {}, _hash(content))

        await self._change_pass(_GOOGLE + content.serial, shown, content)
        return links.short_link(content, now_s)

    def learn(self, numbered: NumberedFact) -> None:
        """See from a fact which passes may show something else now."""
        if self.pushes is None and self.objects is None:
            return
        fact = numbered.fact
        if fact.event_after is not None:
            self._events.add(fact.event)
        elif fact.registration is not None and fact.registration.version > 1 and fact.kind not in _QUIET:
            self._registrations.add(fact.registration.id)
        else:
            return
        self._wake.set()

    async def run(self) -> None:
        """Work on passes that are due, until cancelled."""
        while self.pushes is not None or self.objects is not None:
            self._wake.clear()
            worked = 0
            try:
                await self._spread()
                worked = await self._work()
            except PortError as error:
                _log.warning("wallets_not_read", error=str(error))
            if not worked:
                with suppress(TimeoutError):
                    async with asyncio.timeout(limits.JOB_POLL_S):
                        await self._wake.wait()

    async def close(self) -> None:
        """Close the connections to Apple and Google."""
        for each in (self.pushes, self.objects):
            if each is not None:
                await each.close()

    async def _spread(self) -> None:
        """Have the passes looked at that facts were about."""
        for changed, key in ((self._events, "event"), (self._registrations, "about")):
            while changed:
                name, before = next(iter(changed)), None
                while True:
                    found = await self.passes.page(_ALL, limits.PAGE_MAX_ROWS, before=before, **{key: name})
                    now_ms = self._ports.clock.now_ms()
                    for each in found:
                        await self.passes.change(each, each.value, due_ms=now_ms)
                    if len(found) < limits.PAGE_MAX_ROWS:
                        break
                    before = found[-1].document.created_ms, found[-1].id
                changed.discard(name)

    async def _work(self) -> int:
        now_ms = self._ports.clock.now_ms()
        due = await self.passes.due(now_ms, limits.WALLET_UPDATES_AT_ONCE)
        claimed = [await self.passes.change(each, each.value, due_ms=now_ms + _LEASE_MS) for each in due]
        await asyncio.gather(*(self._tried(each) for each in claimed if each is not None))
        return len(due)

    async def _tried(self, record: Record[KeptPass]) -> None:
        try:
            await self._update(record)
        except (PortError, Problem) as error:  # the lease runs out, and it is repeated
            _log.warning("pass_not_updated", wallet_pass=record.id, error=str(error))
        except Exception:
            _log.exception("pass_failed", wallet_pass=record.id)

    async def _update(self, record: Record[KeptPass]) -> None:
        """Compare a pass with its ticket, and tell who has it of a change."""
        value, now_ms = record.value, self._ports.clock.now_ms()
        serial, links = (
            read_serial(record.id.removeprefix(_GOOGLE)),
            self._live_settings.current.google_passes,
        )
        content = None if serial is None else await self.content(serial, value.language)
        if content is None:
            await self.passes.remove(_ALL, record.id)
            return
        shown, until_ms = _hash(content), await self._until_ms(content.event)
        due_ms = now_ms + limits.DAY_MS
        if record.id.startswith(_GOOGLE):
            if shown != value.shown and links is not None:
                await self._put(content, links)
            value.shown = shown
        elif shown != value.shown:
            # Phones fetch the pass at once, so it is stored before they are told.
            value.shown, value.changed_ms, value.untold = shown, now_ms, [*value.phones]
            stored = await self.passes.change(record, value, due_ms=now_ms + _LEASE_MS)
            if stored is None:
                return  # somebody added or removed a phone: the next look has it
            record = stored
        if value.untold and not await self._tell(value):
            due_ms = now_ms + _AGAIN_MS
        await self.passes.change(record, value, due_ms=due_ms, expires_ms=until_ms)

    async def _tell(self, value: KeptPass) -> bool:
        """Tell phones of a change. False if some must be told later."""
        if self.pushes is None:
            return True
        for device in [*value.untold]:
            try:
                there = device not in value.phones or await self.pushes.tell(value.phones[device])
            except Unavailable as error:
                _log.warning("phone_not_told", error=str(error))
                return False
            except Rejected as error:
                _log.warning("phone_not_told", error=str(error))
                there = True
            value.untold.remove(device)
            if not there:
                del value.phones[device]
        return True

    async def _put(self, content: PassContent, links: PassLinks) -> None:
        """Store a ticket at Google; its event only if that is not there as it is now."""
        assert self.objects is not None, "only then there are such passes"
        for number, (kind, made) in enumerate(links.objects(content).items()):
            shown = hashlib.sha256(msgspec.json.encode(made)).hexdigest()
            if number or self._stored.get(made["id"]) != shown:
                await self.objects.put(kind, made)
            if not number:
                self._stored[made["id"]] = shown
                if len(self._stored) > limits.EVENTS_CACHED:
                    del self._stored[next(iter(self._stored))]

    async def _until_ms(self, event: str) -> int:
        """How long passes of an event are kept."""
        spec = (await self._event_cache.latest(event)).event.spec
        return max(spec.ends_ms(), self._ports.clock.now_ms()) + limits.DAY_MS

    async def _change_pass(
        self, name: str, change: Callable[[KeptPass | None], KeptPass], content: PassContent
    ) -> None:
        about = {"event": content.event, "about": content.registration}
        times = {"due_ms": self._ports.clock.now_ms() + limits.DAY_MS}
        times["expires_ms"] = await self._until_ms(content.event)
        await self._change(self.passes, name, change, about, **times)

    async def _change(
        self,
        records: Records[T],
        name: str,
        change: Callable[[T | None], T],
        about: Mapping[str, str] = MappingProxyType({}),
        **times: int,
    ) -> None:
        """Change a record, or make it."""
        now_ms = self._ports.clock.now_ms()
        while True:
            known = await records.get(_ALL, name)
            value = change(None if known is None else known.value)
            if known is not None:
                if await records.change(known, value, **times) is not None:
                    return
            elif (await records.add(records.new(_ALL, name, value, now_ms, **about, **times)))[0]:
                return


def _hash(content: PassContent) -> str:
    return hashlib.sha256(msgspec.json.encode(content)).hexdigest()
