"""Turns notices (queued mails) into mails that are ready to send.

The dispatcher passes a batch of notices to `MailSender.prepare`, which loads their data at once and returns
one builder function per notice. A builder renders its mail just before sending, or says why nothing is sent,
for example because the address has bounced. Direct mails, such as sign-in links, are stored already rendered.

A mail goes through the organizer's own mail account if there is one, and otherwise through `transport`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from veltrix.domain.mail.kinds import NoticeKind, spec_of
from veltrix.domain.mail.spec import MESSAGES, NEWS, OPTIONAL_CATEGORIES
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.formats.formatting.email_addresses import mailable_email, stored_email_forms
from veltrix.formats.formatting.formats import written_language
from veltrix.observability.logging import get_logger
from veltrix.ports.notification.accounts import MailAccount
from veltrix.ports.notification.admin_actions import MessageText
from veltrix.ports.notification.attachments import Attachment, Attachments
from veltrix.ports.notification.channel import NOTICE_HEADER, Attempt, Mail, MailTransport
from veltrix.ports.notification.news import NewsReader
from veltrix.ports.notification.notices import ClaimedNotice, Notice, NoticeStatus
from veltrix.ports.notification.settings import EVERY_CATEGORY, USER_CHOSEN_REASONS, Reason
from veltrix.services.notification.mail.direct_mails import open_direct_mail, with_sender
from veltrix.services.notification.mail.invoices import mailed_invoices
from veltrix.services.notification.mail.previews import TemplatePreviews
from veltrix.services.notification.mail.renderer import Renderer, UnrenderableMail
from veltrix.services.notification.notice_data import NoticeData, NoticeDataLoader
from veltrix.services.notification.retry import MAIL_SCHEDULE, Schedule
from veltrix.services.notification.sender import NoMessage, PreparedMessage
from veltrix.services.notification.stores import NotificationStores

_log = get_logger("notification")
_BOUNCED: Final = "the address does not exist: mail to it bounced"
_NO_ADDRESS: Final = "the person gave no address"
_SUPPRESSED: Final = "the address is suppressed"
_LEFT_AUDIENCE: Final = "the person is no longer among those whom the news is for"


@dataclass(frozen=True, slots=True)
class _News:
    notice: Notice
    reader: NewsReader
    text: MessageText | None


_Content = NoticeData | _News | Mail | NoMessage
"""The data to render a mail from, an already rendered mail, or the reason why nothing is sent."""


@dataclass(slots=True)
class MailSender:
    """Sends mail through one transport.

    Suppressions are checked just before sending, so that unsubscribing also stops mails that are already
    queued.
    """

    data_loader: NoticeDataLoader
    renderer: Renderer
    transport: MailTransport
    hold_unknown: bool
    stores: NotificationStores
    schedule: Schedule = MAIL_SCHEDULE
    attachments: Attachments | None = None
    _hashes: AddressHashes = field(init=False)

    def __post_init__(self) -> None:
        self._hashes = AddressHashes.from_secret(self.renderer.signer.secret)

    async def prepare(
        self, claimed: Sequence[ClaimedNotice]
    ) -> list[Callable[[], PreparedMessage | NoMessage]]:
        """Load the notices' data, and return a message builder for each.

        Mails that are in the wrong queue, because an account was added or removed, are rerouted and requeued.
        """
        notices = [claim.notice for claim in claimed]
        router = self.stores.router
        accounts = await router.accounts_for(notices) if router else [None for _ in notices]
        correctly_routed, organizers_to_reroute = list[ClaimedNotice](), list[str]()
        for claim, account in zip(claimed, accounts, strict=True):
            if router and claim.notice.own_account != (account is not None):
                organizers_to_reroute.append(claim.notice.organizer)
            else:
                correctly_routed.append(claim)
        rerouted = router and await router.reroute(dict.fromkeys(organizers_to_reroute))
        # Retry at once (0 ms) if the mails were rerouted, and otherwise after the default backoff (None).
        requeue = NoMessage(NoticeStatus.PENDING, "its mail account changed", wait_ms=0 if rerouted else None)
        loaded = await self._load(correctly_routed)
        contents = [loaded.get(notice.id, requeue) for notice in notices]
        hashes_per_notice = list(map(self._address_hashes, notices, contents))
        suppression_reasons = await self._suppression_reasons(notices, contents, hashes_per_notice)
        builders: list[Callable[[], PreparedMessage | NoMessage]] = []
        for content, account, address_hashes, reason in zip(
            contents, accounts, hashes_per_notice, suppression_reasons, strict=True
        ):
            if reason is not None:
                builders.append(partial(NoMessage, NoticeStatus.SUPPRESSED, reason))
            else:
                address_hash = address_hashes[0] if address_hashes else ""
                builders.append(partial(self._build_message, content, account, address_hash))
        return builders

    def holds_unknown(self, target: str) -> bool:
        """Return whether mails with an unknown outcome wait for an operator.

        Mails through organizers' accounts never do.
        """
        return self.hold_unknown and target == self.transport.name

    async def forget(self, notices: list[str]) -> None:
        """Delete the transport's stored copies of these notices' mails."""
        await self.transport.forget(notices)

    async def _load(self, claimed: Sequence[ClaimedNotice]) -> dict[str, _Content]:
        """Return the content of each claimed notice, by notice id."""
        to_render = [claim for claim in claimed if not claim.notice.is_direct]
        notices = [claim.notice for claim in to_render]
        await self.renderer.custom_texts.prepare(notice.organizer for notice in notices)
        await self.renderer.messages.prepare(notices)
        await self.renderer.brandings.prepare(notices)
        loaded = iter(await self.data_loader.load([claim for claim in to_render if not claim.notice.is_news]))
        contents = await self._load_news([notice for notice in notices if notice.is_news])
        for claim in claimed:
            notice = claim.notice
            if notice.is_direct:
                contents[notice.id] = await self._decrypt_direct_mail(notice)
            elif not notice.is_news:
                contents[notice.id] = next(loaded)
        return contents

    async def _load_news(self, notices: Sequence[Notice]) -> dict[str, _Content]:
        by_source = defaultdict[tuple[str, str], list[Notice]](list)
        for notice in notices:
            by_source[notice.organizer, notice.key_id].append(notice)
        contents: dict[str, _Content] = {}
        current_texts: dict[MessageText, MessageText] = {}
        store, left = self.stores.news_readers, NoMessage(NoticeStatus.SUPPRESSED, _LEFT_AUDIENCE)
        for (organizer, source), group in by_source.items():
            readers = await store.find(organizer, source, {each.recipient for each in group}) if store else {}
            for notice in group:
                reader = readers.get(notice.recipient)
                text = self.renderer.messages.news_text(notice, reader.locale) if reader else None
                if store and text and text not in current_texts:
                    current_texts[text] = await store.with_current_events(text)
                contents[notice.id] = (
                    _News(notice, reader, current_texts[text] if text else None) if reader else left
                )
        return contents

    async def _decrypt_direct_mail(self, notice: Notice) -> Mail | NoMessage:
        return await open_direct_mail(
            self.stores.notification_settings,
            self.stores.secret_key,
            notice,
            self.renderer.envelope_sender(notice.id),
        )

    def _build_message(
        self, content: _Content, account: MailAccount | None, address_hash: str
    ) -> PreparedMessage | NoMessage:
        if isinstance(content, NoticeData):
            content = self._render(content, account.sender if account else "")
        elif isinstance(content, _News):
            content = self._render_news(content, account.sender if account else "")
        elif isinstance(content, Mail) and account:
            content = with_sender(content, account.sender)
        if isinstance(content, NoMessage):
            return content
        content.content = f"{NOTICE_HEADER}: {content.notice}\r\n".encode() + content.content
        return PreparedMessage(partial(self._send, content, account), address_hash)

    def _send(self, mail: Mail, account: MailAccount | None) -> Awaitable[Attempt]:
        router = self.stores.router
        return router.servers.send(account, mail) if router and account else self.transport.send(mail)

    def _render_news(self, news: _News, sender: str) -> Mail | NoMessage:
        renderer, notice, reader, text = self.renderer, news.notice, news.reader, news.text
        if reason := renderer.messages.stop_reason(notice, self.data_loader.events.clock.now_ms()):
            return NoMessage(NoticeStatus.SUPPRESSED, reason)
        recipient = mailable_email(reader.email)
        if text is None or recipient is None:
            return NoMessage(NoticeStatus.DEAD, "no mail can be written: the text or the address is unusable")
        writer = TemplatePreviews(renderer.sender, renderer.texts)
        branding = renderer.brandings.find(notice.organizer, "")
        letter = writer.news(text, reader, branding, renderer.unsubscribe_url(notice, reader.email))
        content = writer.letter(replace(letter, sender=sender), recipient, notice.id, notice.created_ms)
        return Mail(notice.id, sender or renderer.envelope_sender(notice.id), recipient, content)

    def _render(self, data: NoticeData, sender: str) -> Mail | NoMessage:
        notice = data.notice
        if not data.person.email:  # registered at the door
            return NoMessage(NoticeStatus.SUPPRESSED, _NO_ADDRESS)
        if notice.kind == NoticeKind.MESSAGE:
            reason = self.renderer.messages.stop_reason(notice, self.data_loader.events.clock.now_ms())
            if reason:
                return NoMessage(NoticeStatus.SUPPRESSED, reason)
        files: Sequence[Attachment] = ()
        invoices = mailed_invoices(data, shows_balance=self.renderer.messages.shows_balance(notice))
        if invoices and self.attachments is not None:
            offered_languages = self.renderer.brandings.find(notice.organizer, notice.event).languages
            language = written_language(data.person.locale, data.event.spec, offered_languages)
            files_or_wait_s = self.attachments.find(
                notice.id, data.event, data.registration, invoices, language
            )
            # The PDFs are still being rendered, so the mail is requeued.
            if isinstance(files_or_wait_s, float):
                return NoMessage(
                    NoticeStatus.PENDING, "its invoice is being drawn", wait_ms=round(files_or_wait_s * 1000)
                )
            files = files_or_wait_s
        try:
            return self.renderer.mail(data, files, sender)
        except UnrenderableMail as error:
            return NoMessage(NoticeStatus.DEAD, f"no mail can be written: {error}")
        except Exception as error:  # one person's data must not stop the others' mails
            _log.exception("rendering_failed", notice=notice.id, kind=notice.kind, event=notice.event)
            return NoMessage(NoticeStatus.DEAD, f"no mail can be written: {type(error).__name__}")

    def _address_hashes(self, notice: Notice, content: _Content) -> list[str]:
        """Return the hashes under which suppressions of the recipient's address may be stored.

        The canonical spelling comes first, followed by the other stored spellings. The list is empty for a
        direct mail without an unsubscribe category: the recipient requested it, so no suppression applies.
        """
        if isinstance(content, NoticeData):
            email = content.person.email
        elif isinstance(content, _News):
            email = content.reader.email
        elif isinstance(content, Mail) and spec_of(notice.kind).category:
            email = content.recipient
        else:
            return []
        return [self._hashes.of(notice.organizer, spelling) for spelling in stored_email_forms(email)]

    async def _suppression_reasons(
        self, notices: Sequence[Notice], contents: Sequence[_Content], hashes: Sequence[list[str]]
    ) -> list[str | None]:
        """Return the reason why each notice is suppressed, or None if it may be sent."""
        pairs_per_notice = [
            [(notice.organizer, address_hash) for address_hash in address_hashes]
            for notice, address_hashes in zip(notices, hashes, strict=True)
        ]
        canonical_pairs = sorted({pairs[0] for pairs in pairs_per_notice if pairs})
        stores = self.stores
        if not canonical_pairs:
            return [None] * len(pairs_per_notice)
        bounced = await stores.deliveries.bounced(canonical_pairs)
        other_pairs = sorted(
            {pair for pairs in pairs_per_notice for pair in pairs[1:]} - set(canonical_pairs)
        )
        suppressed = await stores.notification_settings.suppressed([*canonical_pairs, *other_pairs])
        if not bounced and not suppressed:
            return [None] * len(pairs_per_notice)
        reasons: list[str | None] = []
        for pairs, notice, content in zip(pairs_per_notice, notices, contents, strict=True):
            if pairs and pairs[0] in bounced:
                reasons.append(_BOUNCED)
            else:
                categories = await _suppressed_categories(stores, pairs, suppressed, content)
                reasons.append(await self._why_suppressed(notice, categories, pairs))
        return reasons

    async def _why_suppressed(
        self, notice: Notice, categories: frozenset[str], pairs: Sequence[tuple[str, str]]
    ) -> str | None:
        if EVERY_CATEGORY in categories:
            return _SUPPRESSED
        category = self.renderer.messages.category(notice) or spec_of(notice.kind).category
        is_suppressed = category in categories
        if category == NEWS and MESSAGES in categories and not is_suppressed:
            readers = self.stores.news_readers
            is_suppressed = not (readers and await readers.follows(*pairs[0]))
        return f"{_SUPPRESSED} for {category}" if is_suppressed else None


async def _suppressed_categories(
    stores: NotificationStores,
    pairs: Sequence[tuple[str, str]],
    suppressed: Mapping[tuple[str, str], frozenset[str]],
    content: _Content,
) -> frozenset[str]:
    """Return the suppressed mail categories of an address.

    `pairs` holds (organizer, address hash), with the canonical spelling first. Another spelling may be
    another mailbox, so its bounces and complaints do not count. `suppressed` lacks the reasons, so the full
    rows are read for each pair that it contains.
    """
    categories = set[str]()
    for spelling_index, (organizer, address_hash) in enumerate(pairs):
        if (organizer, address_hash) in suppressed:
            rows = await stores.notification_settings.suppressions(
                organizer,
                (address_hash, ""),
                len(OPTIONAL_CATEGORIES) + 1,  # row limit, with one more for "all mail"
            )
            is_canonical_spelling = spelling_index == 0
            reasons = set(Reason if is_canonical_spelling else USER_CHOSEN_REASONS)
            if _is_mandatory_draw_mail(content):
                reasons.remove(Reason.MANUAL)
            categories |= {
                row.category for row in rows if row.address == address_hash and row.reason in reasons
            }
    return frozenset(categories)


def _is_mandatory_draw_mail(content: _Content) -> bool:
    """Return whether this is a mandatory mail to a confirmed entrant of a draw.

    Such mails ignore manual suppressions. Otherwise the organizer could hide from an entrant that the entry
    has won or was removed.
    """
    if not isinstance(content, NoticeData) or spec_of(content.notice.kind).category:
        return False
    registration = content.registration
    is_entrant = content.notice.recipient == registration.person and not registration.is_passed_on
    # `removal` is set if the entry was taken off the list before the draw closed.
    was_on_draw_list = registration.entry and (registration.entry.listed or registration.entry.removal)
    return bool(is_entrant and was_on_draw_list) and content.notice.kind != NoticeKind.UNVERIFIED
