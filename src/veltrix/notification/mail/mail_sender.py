"""The mail channel: loads the data of many notices at once, and writes each mail when it is sent."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from veltrix.domain.notices import CATEGORIES, NoticeKind, category_of
from veltrix.encoding.encryption import AddressHashes
from veltrix.formatting.email_addresses import stored_email_forms
from veltrix.formatting.formats import language_of
from veltrix.notification.mail.invoices import mailed_invoices
from veltrix.notification.mail.one_off_mails import UNREADABLE, is_test_mail, open_test_mail
from veltrix.notification.mail.renderer import MailImpossible, Renderer
from veltrix.notification.notice_data import NoticeData, NoticeDataLoader
from veltrix.notification.retry import MAIL, Schedule
from veltrix.notification.sender import NoMessage, PreparedMessage
from veltrix.notification.stores import OptionalStores
from veltrix.observability.logging import get_logger
from veltrix.ports.notification.attachments import Attachment, Attachments
from veltrix.ports.notification.channel import Attempt, Mail, MailTransport
from veltrix.ports.notification.notices import Claimed, Notice, NoticeStatus
from veltrix.ports.notification.settings import EVERY_CATEGORY, OF_PEOPLE

_log = get_logger("notification")
_BOUNCED: Final = "the address does not exist: mail to it bounced"
_NO_ADDRESS: Final = "the person gave no address"
_SUPPRESSED: Final = "the address is suppressed"
_Routes = dict[str, Callable[[Mail], Awaitable[Attempt]]]
"""How the notices are sent that go through an organizer's account, by their ids."""


@dataclass(slots=True)
class MailSender:
    """Sends mail by one transport. Suppressions are checked just before a mail is sent, so that a choice also
    counts for notices that were planned before it."""

    data_loader: NoticeDataLoader
    renderer: Renderer
    transport: MailTransport
    hold_unknown: bool = False
    stores: OptionalStores | None = None
    schedule: Schedule = MAIL
    attachments: Attachments | None = None
    _hashes: AddressHashes = field(init=False)

    def __post_init__(self) -> None:
        self._hashes = AddressHashes.from_secret(self.renderer.signer.secret)

    async def prepare(self, claimed: Sequence[Claimed]) -> list[Callable[[], PreparedMessage | NoMessage]]:
        """Mails in the wrong queue are put back, after moving them: an account was entered or removed."""
        router = None if self.stores is None else self.stores.router
        if router is None:
            return await self._prepare(claimed, {})
        notices = [claim.notice for claim in claimed]
        routes, misplaced = _Routes(), dict[str, str]()
        for notice, account in zip(notices, await router.accounts_for(notices), strict=True):
            if notice.own_account != (account is not None):
                misplaced[notice.id] = notice.organizer
            elif account is not None:
                routes[notice.id] = partial(router.servers.send, account)
        moved = await router.reroute(dict.fromkeys(misplaced.values()))
        put_back = partial(NoMessage, NoticeStatus.PENDING, "its mail account changed", 0 if moved else None)
        placed = iter(
            await self._prepare([claim for claim in claimed if claim.notice.id not in misplaced], routes)
        )
        return [put_back if notice.id in misplaced else next(placed) for notice in notices]

    async def _prepare(
        self, claimed: Sequence[Claimed], routes: _Routes
    ) -> list[Callable[[], PreparedMessage | NoMessage]]:
        """Read the data of the mails, and which recipients must not get any."""
        if any(is_test_mail(each.notice) for each in claimed):
            return await self._with_test_mails(claimed, routes)
        await self.renderer.custom_texts.prepare(each.notice.organizer for each in claimed)
        await self.renderer.messages.prepare(each.notice for each in claimed)
        await self.renderer.brandings.prepare(each.notice for each in claimed)
        loaded = await self.data_loader.load(claimed)
        if self.stores is None:  # then nothing is suppressed
            return [partial(self._message, data, "", routes) for data in loaded]
        hashes = [self._addresses(data) if isinstance(data, NoticeData) else [] for data in loaded]
        suppressed = await self._suppressed(self.stores, [each.notice for each in claimed], hashes)
        return [
            partial(NoMessage, NoticeStatus.SUPPRESSED, why)
            if why is not None
            else partial(self._message, data, addresses[0] if addresses else "", routes)
            for data, addresses, why in zip(loaded, hashes, suppressed, strict=True)
        ]

    def holds_unknown(self, target: str) -> bool:
        """As configured, except for organizers' accounts, which no operator looks after."""
        return self.hold_unknown and target == self.transport.name

    async def forget(self, notices: list[str]) -> None:
        """Have the transport delete them."""
        await self.transport.forget(notices)

    async def _with_test_mails(
        self, claimed: Sequence[Claimed], routes: _Routes
    ) -> list[Callable[[], PreparedMessage | NoMessage]]:
        """The same where some are test mails, which are written already."""
        others = iter(
            await self._prepare([each for each in claimed if not is_test_mail(each.notice)], routes)
        )
        return [
            partial(_unchanged, await self._test_mail(each.notice, routes))
            if is_test_mail(each.notice)
            else next(others)
            for each in claimed
        ]

    async def _test_mail(self, notice: Notice, routes: _Routes) -> PreparedMessage | NoMessage:
        if self.stores is None:
            return UNREADABLE
        mail = await open_test_mail(
            self.stores.notification_settings, self.stores.secret_key, notice, self.renderer.sender.address
        )
        if isinstance(mail, NoMessage):
            return mail
        send = partial(routes.get(notice.id, self.transport.send), mail)
        if not category_of(notice.kind):  # the recipient asked for it
            return PreparedMessage(send)
        addresses = [self._hashes.of(notice.organizer, form) for form in stored_email_forms(mail.recipient)]
        (why,) = await self._suppressed(self.stores, [notice], [addresses])
        return PreparedMessage(send, addresses[0]) if why is None else NoMessage(NoticeStatus.SUPPRESSED, why)

    def _message(
        self, data: NoticeData | NoMessage, address: str, routes: _Routes
    ) -> PreparedMessage | NoMessage:
        if isinstance(data, NoMessage):
            return data
        notice = data.notice
        if not data.person.email:  # registered at the door
            return NoMessage(NoticeStatus.SUPPRESSED, _NO_ADDRESS)
        if notice.kind == NoticeKind.MESSAGE:
            over = self.renderer.messages.over(notice, self.data_loader.events.clock.now_ms())
            if over:
                return NoMessage(NoticeStatus.SUPPRESSED, over)
        files: Sequence[Attachment] = ()
        invoices = mailed_invoices(data, shows_balance=self.renderer.messages.shows_balance(notice))
        if invoices and self.attachments is not None:
            language = language_of(data.person.locale, data.event.spec.title.default)
            found = self.attachments.find(notice.id, data.event, data.registration, invoices, language)
            if isinstance(found, float):
                return NoMessage(NoticeStatus.PENDING, "its invoice is being drawn", round(found * 1000))
            files = found
        try:
            mail = self.renderer.mail(data, files)
        except MailImpossible as error:
            return NoMessage(NoticeStatus.DEAD, f"no mail can be written: {error}")
        except Exception as error:  # one person's data must not stop the others' mails
            _log.exception("rendering_failed", notice=notice.id, kind=notice.kind, event=notice.event)
            return NoMessage(NoticeStatus.DEAD, f"no mail can be written: {type(error).__name__}")
        return PreparedMessage(partial(routes.get(notice.id, self.transport.send), mail), address)

    def _addresses(self, data: NoticeData) -> list[str]:
        """The hash of the address, then those of its older spellings."""
        organizer = data.notice.organizer
        return [self._hashes.of(organizer, each) for each in stored_email_forms(data.person.email)]

    async def _suppressed(
        self, stores: OptionalStores, notices: Sequence[Notice], hashes: Sequence[list[str]]
    ) -> list[str | None]:
        """For each notice why its recipient must not get it; None if nothing forbids it."""
        pairs_of = [
            [(notice.organizer, each) for each in addresses]
            for notice, addresses in zip(notices, hashes, strict=True)
        ]
        current = sorted({pairs[0] for pairs in pairs_of if pairs})
        if not current:
            return [None] * len(pairs_of)
        bounced = await stores.deliveries.bounced(current)
        older = sorted({pair for pairs in pairs_of for pair in pairs[1:]} - set(current))
        suppressed = await stores.notification_settings.suppressed([*current, *older])
        if not bounced and not suppressed:
            return [None] * len(pairs_of)
        return [
            _BOUNCED
            if pairs and pairs[0] in bounced
            else _why_suppressed(await _categories(stores, pairs, suppressed), notice.kind)
            for pairs, notice in zip(pairs_of, notices, strict=True)
        ]


async def _categories(
    stores: OptionalStores,
    pairs: Sequence[tuple[str, str]],
    suppressed: Mapping[tuple[str, str], frozenset[str]],
) -> frozenset[str]:
    """The suppressed categories of an address. Of its older spellings only what people chose counts."""
    found = set(suppressed.get(pairs[0], ())) if pairs else set()
    for organizer, address in pairs[1:]:
        if (organizer, address) in suppressed:
            kept = await stores.notification_settings.suppressions(
                organizer,
                (address, ""),
                len(CATEGORIES) + 2,  # and those of all mail and of invitations
            )
            found |= {each.category for each in kept if each.address == address and each.reason in OF_PEOPLE}
    return frozenset(found)


def _why_suppressed(categories: frozenset[str], kind: str) -> str | None:
    if EVERY_CATEGORY in categories:
        return _SUPPRESSED
    category = category_of(kind)
    return f"{_SUPPRESSED} for {category}" if category and category in categories else None


def _unchanged(message: PreparedMessage | NoMessage) -> PreparedMessage | NoMessage:
    return message
