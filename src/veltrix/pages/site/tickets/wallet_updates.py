"""Keeps wallet passes (tickets in Apple or Google Wallet) up to date, if the operator has enabled that.

A wallet pass is recorded when an iPhone registers for its updates, or when it is sent to Google. Suppose that
the event's venue then changes. A reaction makes the event's records due. `_update` rebuilds each pass and
compares its hash with the stored one. A changed pass is uploaded to Google, while iPhones get a push
notification and fetch it themselves.

A pass also shows the branding and the current day, which change without a fact. Every record is therefore
also checked daily.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Set
from typing import Final, NamedTuple

import msgspec
from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.events.times import known_or
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import REGISTRATION
from veltrix.formats.wallets.pass_content import WalletPassContent, WalletPassLinks, WalletUpdateService
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.links import Links
from veltrix.observability.logging import get_logger
from veltrix.pages.site.common.registration_view import RegistrationViewBuilder
from veltrix.pages.site.tickets.wallet_content import pass_content
from veltrix.ports.errors import Rejected, Unavailable
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_WALLET_UPDATES_AT_ONCE: Final = 20
_NO_ORGANIZER: Final = ""
"""The organizer under which records are stored: none, because a phone has wallet passes of many
organizers."""
_SERIAL: Final = re.compile(r"(reg_[0-9a-f]{32})-([0-9]{1,9})-([0-9]{1,9})", re.ASCII)
"""A serial number, with one group for each field of `WalletPassSerial`."""
_GOOGLE_ID_PREFIX: Final = "google/"
"""The id prefix of the records of Google Wallet passes."""
_ERASURE_MS: Final = 60_000
"""How long it may take until an erased person's encryption keys are destroyed."""
_IRRELEVANT_FACTS: Final = frozenset(
    {
        FactKind.TICKET_CHECKED_IN,
        FactKind.TICKET_CHECK_IN_UNDONE,
        FactKind.REGISTRATION_PAYMENT_RECORDED,
        FactKind.REGISTRATION_HOLD_EXTENDED,
    }
)
"""Facts that never change what a wallet pass shows."""


class WalletPassSerial(NamedTuple):
    """The parts of a wallet pass's serial number."""

    registration: str
    ticket_number: int
    holder: int
    """The holder version, which rises with each transfer of the ticket."""


class WalletPassRecord(msgspec.Struct, omit_defaults=True):
    """The stored state of an installed wallet pass."""

    language: str
    phones: dict[str, str] = {}
    """The push token of each iPhone, by device id. Google Wallet needs none."""
    shown: str = ""
    """A hash of the latest content, with which changes are detected."""
    changed_ms: int = 0
    """When the content last changed."""
    untold: list[str] = []
    """The ids of the devices that have not been notified of that change yet."""


class WalletDeviceRecord(msgspec.Struct):
    """An iPhone, and the serial numbers of its wallet passes."""

    passes: list[str]


def parse_serial(text: str) -> WalletPassSerial | None:
    """Parse a serial number; None if it is invalid."""
    match = _SERIAL.fullmatch(text)
    return None if match is None else WalletPassSerial(match[1], int(match[2]), int(match[3]))


class WalletUpdates:
    """Records installed wallet passes, and runs the loop that updates them."""

    def __init__(
        self,
        ports: Ports,
        live_settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        brandings: BrandingStore,
        retries: Retries,
        reactions: ReactionStore,
    ) -> None:
        self._ports = ports
        self._live_settings = live_settings
        self._links = links
        self._event_cache = event_cache
        self._brandings = brandings
        settings = live_settings.current
        # The clients for Apple's push service and Google's object API; None where updates are disabled.
        self.apple_client, self.google_client = settings.pass_pushes, settings.pass_objects
        self.passes = RecordStore(
            ports.documents, links.signer, ports.entropy, "wallet-pass", WalletPassRecord
        )
        self.phones = RecordStore(
            ports.documents, links.signer, ports.entropy, "wallet-phone", WalletDeviceRecord
        )
        self.reaction = Reaction(
            ReactionName.WALLET_PASSES, reactions, self._subject_of, self._schedule_updates
        )
        self._work = DueWork(
            WorkKind.WALLET_PASS,
            self.passes,
            self._update,
            retries,
            concurrency=_WALLET_UPDATES_AT_ONCE,
        )
        self._uploaded_hashes: LRUCache[str, str] = LRUCache(limits.EVENTS_CACHED)
        """Hashes of the event objects that this process has uploaded to Google, by their Google ids."""

    def update_service(self, content: WalletPassContent) -> WalletUpdateService | None:
        """The update URL and token to embed in an Apple wallet pass; None if updates are disabled."""
        if self.apple_client is None:
            return None
        url = f"{self._live_settings.current.base_url}/wallet/{content.language}"
        return WalletUpdateService(url, self.token(content.serial))

    def token(self, serial: str) -> str:
        """The token with which a phone authenticates its requests for this wallet pass."""
        key = hashlib.blake2b(self._links.signer.secret, person=b"veltrix-wallet").digest()
        return hashlib.blake2b(serial.encode(), key=key, digest_size=20).hexdigest()

    async def content(self, serial: WalletPassSerial, language: str) -> WalletPassContent | None:
        """The current content of a wallet pass. It is void if the ticket is invalid or was transferred; None
        if there is no such registration or ticket."""
        registration = await self._ports.queries.registration(serial.registration)
        if registration is None or serial.ticket_number not in registration.item_numbers():
            return None
        event = (await self._event_cache.latest(registration.event)).event
        (personal_data,) = await decrypt_registrations(self._ports.vault, [registration])
        now_ms = self._ports.clock.now_ms()
        view = RegistrationViewBuilder(
            registration, event, personal_data, self._links.signer, self._links, language, now_ms
        ).view()
        ticket = next(
            (candidate for candidate in view.tickets if candidate.number == serial.ticket_number), None
        )
        if ticket is None:
            return None
        branding = await self._brandings.find(event.organizer, event.id)
        content = pass_content(
            self._links, registration, event, view, ticket, branding, language, self._ports.clock.now_ms()
        )
        # The pass has an outdated holder version, so it must not show the current name and code.
        if content.holder != serial.holder:
            content = content._replace(holder=serial.holder, name="", qr_url="", ticket_code="")
        return content

    async def add_phone(self, content: WalletPassContent, device: str, push_token: str) -> bool:
        """Register an iPhone for updates of a wallet pass; False if it was already registered."""
        serial, is_new = content.serial, False

        def with_phone(value: WalletPassRecord | None) -> WalletPassRecord:
            nonlocal is_new
            value = value or WalletPassRecord(content.language, shown=_content_hash(content))
            is_new = device not in value.phones
            phones = [*(value.phones | {device: push_token}).items()]
            value.phones = dict(phones[-limits.PHONES_PER_PASS_MAX :])
            return value

        def with_pass(value: WalletDeviceRecord | None) -> WalletDeviceRecord:
            stored_serials = value.passes if value else []
            other_serials = [stored for stored in stored_serials if stored != serial]
            return WalletDeviceRecord([*other_serials, serial][-limits.PASSES_PER_PHONE_MAX :])

        await self._upsert_pass(serial, with_phone, content)
        now_ms, expires_ms = self._ports.clock.now_ms(), await self._expires_ms(content.event)
        await self.phones.update(_NO_ORGANIZER, device, with_pass, now_ms, expires_ms=expires_ms)
        return is_new

    async def remove_phone(self, serial: str, device: str) -> None:
        """Unregister an iPhone from updates of a wallet pass.

        `change` returns None after a concurrent write, so each loop reads its record again and retries.
        """
        while True:
            wallet_pass = await self.passes.get(_NO_ORGANIZER, serial)
            if wallet_pass is None or device not in wallet_pass.value.phones:
                break
            del wallet_pass.value.phones[device]
            wallet_pass.value.untold = [other for other in wallet_pass.value.untold if other != device]
            if await self.passes.change(wallet_pass, wallet_pass.value) is not None:
                break
        while True:
            phone = await self.phones.get(_NO_ORGANIZER, device)
            if phone is None or serial not in phone.value.passes:
                break
            phone.value.passes.remove(serial)
            if await self.phones.change(phone, phone.value) is not None:
                break

    async def count(self, event: str) -> int:
        """How many wallet passes of an event get updates."""
        return sum([len(page) async for page in self.passes.pages(_NO_ORGANIZER, event=event)])

    async def phones_of(self, registration: str) -> dict[WalletPassSerial, dict[str, str]]:
        """The push tokens by device id, for each Apple wallet pass of a registration."""
        records = await self.passes.page(_NO_ORGANIZER, limits.PAGE_MAX_ROWS, about=registration)
        return {serial: record.value.phones for record in records if (serial := parse_serial(record.id))}

    async def forget_phones(self, registration: str, devices: Set[str]) -> None:
        """Unregister an erased person's iPhones from the wallet passes of a registration.

        Google Wallet passes are scheduled for an update once the erasure has made the name unreadable.
        """
        now_ms = self._ports.clock.now_ms()
        for record in await self.passes.page(_NO_ORGANIZER, limits.PAGE_MAX_ROWS, about=registration):
            if record.id.startswith(_GOOGLE_ID_PREFIX):  # an earlier update would still find the name
                await self.passes.update(
                    _NO_ORGANIZER, record.id, lambda value: value, now_ms, due_ms=now_ms + _ERASURE_MS
                )
            for device in sorted(devices & record.value.phones.keys()):
                await self.remove_phone(record.id, device)
        for device in sorted(devices):
            if (phone := await self.phones.get(_NO_ORGANIZER, device)) and not phone.value.passes:
                await self.phones.remove(_NO_ORGANIZER, device)

    async def google_save_link(self, content: WalletPassContent, links: WalletPassLinks, now_s: int) -> str:
        """The URL that adds a ticket to Google Wallet. If updates are enabled, the ticket is uploaded to
        Google first. Raises `PortError`."""
        if self.google_client is None:
            return links.link(content, now_s)
        await self._upload_to_google(content, links)

        def with_content(value: WalletPassRecord | None) -> WalletPassRecord:
            return WalletPassRecord(content.language, value.phones if value else {}, _content_hash(content))

        await self._upsert_pass(_GOOGLE_ID_PREFIX + content.serial, with_content, content)
        return links.short_link(content, now_s)

    async def run(self) -> None:
        """Update wallet passes that are due, until cancelled."""
        if self.apple_client is not None or self.google_client is not None:
            await self._work.run()

    async def close(self) -> None:
        """Close the connections to Apple and Google."""
        for client in (self.apple_client, self.google_client):
            if client is not None:
                await client.close()

    def _subject_of(self, numbered: NumberedFact) -> str | None:
        """Return the id of the event or registration whose wallet passes a fact may change."""
        if self.apple_client is None and self.google_client is None:
            return None
        fact = numbered.fact
        if fact.event_after is not None:
            return fact.event
        # A new registration has no wallet passes yet.
        if fact.registration and fact.registration.version > 1 and fact.kind not in _IRRELEVANT_FACTS:
            return fact.registration.id
        return None

    async def _schedule_updates(self, _organizer: str, subject: str) -> None:
        # The subject is a registration or an event. A record's `about` is the id of its registration.
        field = "about" if subject.startswith(REGISTRATION) else "event"
        async for record in self.passes.scan(_NO_ORGANIZER, **{field: subject}):
            await self.passes.make_due(record, self._ports.clock.now_ms())
            self._work.wake()

    async def _update(self, record: Record[WalletPassRecord]) -> None:
        """Compare a wallet pass with its ticket; after a change, upload it to Google or notify its
        iPhones.
        """
        wallet_pass = record.value
        now_ms = self._ports.clock.now_ms()
        serial = parse_serial(record.id.removeprefix(_GOOGLE_ID_PREFIX))
        google_links = self._live_settings.current.google_passes
        content = None if serial is None else await self.content(serial, wallet_pass.language)
        if content is None:
            await self.passes.remove(_NO_ORGANIZER, record.id)
            return
        content_hash = _content_hash(content)
        expires_ms = await self._expires_ms(content.event)
        if record.id.startswith(_GOOGLE_ID_PREFIX):
            if content_hash != wallet_pass.shown and google_links is not None:
                await self._upload_to_google(content, google_links)
            wallet_pass.shown = content_hash
        elif content_hash != wallet_pass.shown:
            # Phones fetch the wallet pass immediately, so store it before notifying them.
            wallet_pass.shown, wallet_pass.changed_ms, wallet_pass.untold = (
                content_hash,
                now_ms,
                [*wallet_pass.phones],
            )
            stored = await self.passes.change(record, wallet_pass)
            if stored is None:
                return  # a phone was added or removed concurrently: the next check handles it
            record = stored
        try:
            await self._notify_phones(wallet_pass)
        except Unavailable:  # keep which phones have been notified
            await self.passes.change(record, wallet_pass, due_ms=now_ms)
            raise
        await self.passes.change(record, wallet_pass, due_ms=now_ms + limits.DAY_MS, expires_ms=expires_ms)

    async def _notify_phones(self, wallet_pass: WalletPassRecord) -> None:
        """Send push notifications to the pending devices. Raises `Unavailable` if some are left."""
        if self.apple_client is None:
            return
        for device in [*wallet_pass.untold]:
            try:
                # Skip a phone that is no longer registered. `push` returns False if the device is gone.
                device_exists = device not in wallet_pass.phones or await self.apple_client.push(
                    wallet_pass.phones[device]
                )
            except Rejected as error:
                _log.warning("phone_not_told", error=str(error))
                device_exists = True
            wallet_pass.untold.remove(device)
            if not device_exists:
                del wallet_pass.phones[device]

    async def _upload_to_google(self, content: WalletPassContent, links: WalletPassLinks) -> None:
        """Upload a ticket to Google, and its event unless this process has already uploaded that version."""
        assert self.google_client is not None, "Google passes are recorded only if updates are enabled"
        for index, (kind, google_object) in enumerate(links.objects(content).items()):
            is_event = index == 0  # the second object is the ticket
            content_hash = hashlib.sha256(msgspec.json.encode(google_object)).hexdigest()
            if not is_event or self._uploaded_hashes.get(google_object["id"]) != content_hash:
                await self.google_client.put(kind, google_object)
            if is_event:
                self._uploaded_hashes[google_object["id"]] = content_hash

    async def _expires_ms(self, event: str) -> int:
        """Return when an event's records expire: once the event can no longer be rescheduled."""
        spec = (await self._event_cache.latest(event)).event.spec
        kept_ms = limits.POSTPONED_RETENTION_MS if spec.postponed_ms else limits.RESCHEDULE_UNATTENDED_MS
        return max(known_or(spec.ends_ms(), 0), self._ports.clock.now_ms()) + kept_ms

    async def _upsert_pass(
        self,
        record_id: str,
        change: Callable[[WalletPassRecord | None], WalletPassRecord],
        content: WalletPassContent,
    ) -> None:
        """Store a wallet pass's record, and keep a request for its update that is already waiting."""
        now_ms, expires_ms = self._ports.clock.now_ms(), await self._expires_ms(content.event)
        await self.passes.update(
            _NO_ORGANIZER,
            record_id,
            change,
            now_ms,
            event=content.event,
            about=content.registration,
            expires_ms=expires_ms,
        )
        # Schedule the daily check.
        await self.passes.make_due(await self.passes.get(_NO_ORGANIZER, record_id), now_ms + limits.DAY_MS)


def _content_hash(content: WalletPassContent) -> str:
    """Hash the content to detect changes.

    The last three fields (`day_ends_at`, `change`, `schedule`) count only if set. This keeps hashes valid
    that were stored before these fields existed, so an upgrade does not notify all phones.
    """
    fields = (*content[:-3], *filter(None, content[-3:]))
    return hashlib.sha256(msgspec.json.encode(fields)).hexdigest()
