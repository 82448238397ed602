"""Renders mails on demand, outside the mail queue.

When an organizer edits a mail text, such as their own confirmation or a one-off message to attendees, the API
passes it here as a `Draft`. The draft is validated, and previewed with a sample recipient.

Some mails, such as the summary of a booking for several dates, are written by the caller as a `Letter`.
`customized` applies the organizer's text to such a letter, and `letter` encodes it for sending.
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Sequence
from dataclasses import dataclass, replace
from email import policy
from email.message import EmailMessage, MIMEPart
from email.parser import BytesParser
from functools import cache, lru_cache
from html import escape
from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.draws.protocol import entry_id
from veltrix.domain.events.event import Event, EventSpec, EventStatus, PoolSpec, Text, TicketType
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.mail.kinds import TEMPLATED, NoticeKind, spec_of
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.validation.event import Fault
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.formats.formatting.formats import format_instant
from veltrix.formats.texts import DEFAULT, LANGUAGES, texts
from veltrix.ports.branding import NO_BRANDING, Branding
from veltrix.ports.notification.admin_actions import MessageText
from veltrix.ports.notification.news import NewsReader
from veltrix.ports.notification.notice_partitions import MESSAGE_PARTITION
from veltrix.ports.notification.notices import Notice
from veltrix.ports.notification.previews import Draft, Letter, MailPreview, Reader, ReplacedNotice, Variable
from veltrix.ports.notification.settings import NoticeTemplate
from veltrix.ports.presentation import NO_PRESENTATION, HolderDetails, Presentation
from veltrix.services.notification.mail.branding import MailBrandings
from veltrix.services.notification.mail.built_in_texts import BuiltInTexts
from veltrix.services.notification.mail.calendar import Entry, calendar_files
from veltrix.services.notification.mail.composition import (
    SenderIdentity,
    calendar_part,
    common_headers,
    compose,
    personal_headers,
)
from veltrix.services.notification.mail.custom_text_language import TemplateFault
from veltrix.services.notification.mail.custom_texts import (
    TEMPLATE_VOCABULARY,
    VARIABLES,
    CustomText,
    CustomTextCache,
    check_kind_and_locale,
    check_locale,
    status_of,
)
from veltrix.services.notification.mail.messages import MessageTexts, compile_message
from veltrix.services.notification.mail.mime import clean, fill_blanks
from veltrix.services.notification.mail.news import news_letter, news_words
from veltrix.services.notification.mail.prepared_template import (
    Details,
    PersonalValues,
    PreparedTemplate,
    Variant,
    locale_of,
)
from veltrix.services.notification.mail.renderer import Renderer
from veltrix.services.notification.mail.ticket_lines import TicketLine
from veltrix.services.notification.notice_data import NoticeData

_SAMPLE_REGISTRATION_ID: Final = "reg_00000000000000000000000000000000"
_SAMPLE_EVENT_ID: Final = "evt_00000000000000000000000000000000"
_SAMPLE_SIGNER: Final = Signer(b"a key that opens no door at all.")
_SAMPLE_TICKET_CODE: Final = _SAMPLE_SIGNER.ticket_code(_SAMPLE_EVENT_ID, ticket_number=1, holder=1)
_SAMPLE_ADDRESS: Final = "alex@sample.example"
_SAMPLE_TIME_MS: Final = 1_900_000_000_000
_compile_cached = lru_cache(limits.MESSAGES_CACHED)(CustomText)


@dataclass(frozen=True, slots=True)
class TemplatePreviews:
    """The implementation of the `Previews` port, which uses the same templates as real mails."""

    sender: SenderIdentity
    texts: BuiltInTexts

    @property
    def kinds(self) -> Sequence[str]:
        """The kinds of automatic mails whose built-in text an organizer can replace."""
        return TEMPLATED

    @property
    def variables(self) -> Sequence[Variable]:
        return VARIABLES

    def faults(self, draft: Draft) -> list[Fault]:
        """Return the faults in a draft's kind and language, or else the first fault in its text."""
        faults = [error.fault for error in check_kind_and_locale(draft)]
        if faults:
            return faults
        try:
            CustomText(draft).render_samples()
        except TemplateFault as error:
            return [error.fault]
        return []

    def warnings(self, draft: Draft) -> list[str]:
        """Return a warning for each important variable that the draft omits."""
        custom = CustomText(draft)
        template = self._template(draft, _event_or_sample(None), custom)
        warnings: list[str] = []
        if template.layout.link and "link" not in custom.used_personal_variables:
            warnings.append("no 'link': without it people cannot get to their registration")
        if template.layout.deadline and "deadline" not in custom.used_personal_variables:
            warnings.append("no 'deadline': people do not learn until when they must act")
        delivers_tickets = status_of(NoticeKind(draft.kind)) is RegistrationStatus.CONFIRMED
        if (
            template.layout.passes_tickets
            and delivers_tickets
            and "seats" not in custom.used_personal_variables
        ):
            warnings.append("no 'seats': people do not get their ticket codes")
        if spec_of(draft.kind).category and "unsubscribe" not in custom.used_personal_variables:
            warnings.append("no 'unsubscribe': only mail programs with a button of their own can offer it")
        return warnings

    def preview(self, draft: Draft, event: Event | None, branding: Branding = NO_BRANDING) -> MailPreview:
        """Render a draft for a sample recipient, and return its subject, plain text and HTML."""
        return _parse_preview(self.mail(draft, event, _SAMPLE_ADDRESS, "ntc_sample", branding))

    def message_faults(self, draft: Draft) -> list[Fault]:
        """Return the faults in a message's language and the first fault in its text."""
        faults = [error.fault for error in check_locale(draft)]
        try:
            compile_message(draft).render_samples()
        except TemplateFault as error:
            faults.append(error.fault)
        return faults

    def message(
        self,
        drafts: Sequence[Draft],
        event: Event,
        registration: Registration,
        reader: Reader,
        branding: Branding = NO_BRANDING,
        presentation: Presentation = NO_PRESENTATION,
    ) -> MailPreview:
        """Render an organizer's message as the contact of `registration` would receive it."""
        # Build a stand-in notice with sequence number 0, under which `MessageTexts.of` caches the drafts.
        notice = Notice(
            id="ntc_sample",
            organizer=event.organizer,
            event=event.id,
            partition=MESSAGE_PARTITION,
            seq=0,
            kind=NoticeKind.MESSAGE.value,
            registration=registration.id,
            recipient=registration.person,
            channel="",
            key_id=registration.payload.key_id,
            created_ms=_SAMPLE_TIME_MS,
        )
        fact = Fact(FactKind.REGISTRATION_CHANGED, event.id, event.organizer)
        person = Person(reader.name, reader.email or _SAMPLE_ADDRESS, reader.locale)
        data = NoticeData(notice, notice.seq, fact, registration, registration.payload, event, person)
        data.presentation = presentation
        renderer = Renderer(
            self.sender,
            _SAMPLE_SIGNER,
            self.texts,
            messages=MessageTexts.of(drafts),
            brandings=MailBrandings.of(event.organizer, event.id, branding),
        )
        return _parse_preview(renderer.mail(data).content)

    def news_faults(self, draft: Draft) -> list[Fault]:
        try:
            news_words(draft.subject, draft.text)
        except TemplateFault as error:
            return [error.fault]
        return self.message_faults(draft)

    def news(self, text: MessageText, reader: NewsReader, branding: Branding, unsubscribe: str) -> Letter:
        return news_letter(text, reader, branding, self.sender.base_url, unsubscribe)

    def parse(self, mail: bytes) -> MailPreview:
        return _parse_preview(mail)

    def on_page(
        self,
        draft: Draft,
        event: Event,
        registration: Registration,
        ticket_number: int | None,
        name: str,
        link: str,
        join_url: str,
    ) -> tuple[str, str] | None:
        """Return the subject and HTML of a message that is shown on an order page, or None if rendering
        fails.

        `ticket_number` is the number of the reader's ticket, or None if the reader placed the order.
        """
        locale = locale_of(event, draft.locale)
        variant = Variant(
            NoticeKind.MESSAGE,
            registration.status,
            is_attendee=ticket_number is not None,
            locale=locale,
            today_ms=event.changed_ms,
            holder=HolderDetails(join_url),
        )
        try:
            custom = _compile_cached(draft)
            values = PreparedTemplate(self.texts, event, variant, self.sender, custom).values
            return custom.render_for_page(values, name, link)
        except TemplateFault:
            return None

    def mail(
        self,
        draft: Draft,
        event: Event | None,
        recipient: str,
        identity: str,
        branding: Branding = NO_BRANDING,
    ) -> bytes:
        """Encode a mail with sample data.

        `identity` is the mail's id. An empty draft gets the built-in text.
        """
        address = mailable_email(recipient)
        if address is None:
            raise ValueError("invalid e-mail address")
        shown_event = _event_or_sample(event)
        custom = None
        if draft.text:
            custom = compile_message(draft) if draft.kind == NoticeKind.MESSAGE else CustomText(draft)
        template = self._template(draft, shown_event, custom, branding)
        base_url = self.sender.base_url
        ticket_type = shown_event.spec.ticket_types[0]
        personal = PersonalValues(
            notice=identity,
            created_ms=_SAMPLE_TIME_MS,
            name=_sample_text(template.language, "person"),
            email=address,
            registration=_SAMPLE_REGISTRATION_ID,
            link=f"{base_url}/r/r1sample" if template.layout.link else "",
            deadline_ms=shown_event.spec.planned_start_ms() - limits.DAY_MS,
            tickets=[
                TicketLine(
                    number,
                    position=number,
                    ticket_kind=ticket_type.key,
                    price_minor=ticket_type.price_minor,
                    currency=ticket_type.currency,
                    status_label="",
                    attendee=attendee,
                    code=_SAMPLE_TICKET_CODE,
                )
                for number, attendee in enumerate(("", "Robin"), start=1)
            ],
            calendar_entry=Entry(
                _SAMPLE_REGISTRATION_ID,
                1,
                _SAMPLE_TIME_MS,
                _sample_text(template.language, "person"),
                address,
            )
            if template.invite
            else None,
            unsubscribe=f"{base_url}/u/sample" if spec_of(draft.kind).category else "",
            entry_id=entry_id(_SAMPLE_REGISTRATION_ID),
            draw_rank=1,
        )
        return template.write(personal)

    def customized(
        self, dates_letter: Letter, notice: ReplacedNotice, templates: Sequence[NoticeTemplate]
    ) -> Letter | None:
        """Render the mail about a booking of several dates with the organizer's custom text.

        Such a booking gets one mail instead of one per date. `notice` describes the mail that the first date
        would have got, and selects the text. `dates_letter` lists the booked dates, and its body fills the
        variable `{{ seats }}`. Return None if there is no custom text, or if it fails for this event.
        """
        event, registration = notice.event, notice.registration
        custom = CustomTextCache().best(templates, notice.kind, notice.locale, event.spec.title.default)
        if custom is None:
            return None
        method = registration.payment.method if registration.payment else None
        details = Details(
            by_transfer=method is PaymentMethod.TRANSFER, by_online=method is PaymentMethod.ONLINE
        )
        locale = locale_of(event, notice.locale)
        variant = Variant(
            notice.kind,
            status_of(notice.kind),
            is_attendee=False,
            locale=locale,
            today_ms=registration.changed_ms,
            details=details,
            holder=HolderDetails(notice.join_url),
        )
        try:
            template = PreparedTemplate(
                self.texts, event, variant, self.sender, custom, dates_letter.branding
            )
        except TemplateFault:
            return None
        subject, text, html = custom.with_blanks(template.values)
        plain_values = dict.fromkeys(TEMPLATE_VOCABULARY.personal, "")
        plain_values |= {
            "name": clean(dates_letter.name),
            "link": notice.link,
            "registration": registration.id,
        }
        if registration.pay_by_ms:
            plain_values["deadline"] = format_instant(
                registration.pay_by_ms, event.spec.time_zone, template.language
            )
        html_values = {name: escape(value) for name, value in plain_values.items()}
        return replace(
            dates_letter,
            subject=subject,
            text=fill_blanks(text, plain_values | {"seats": dates_letter.text}),
            html=fill_blanks(html, html_values | {"seats": dates_letter.html}),
            language=custom.draft.locale,
        )

    def letter(self, letter: Letter, recipient: str, identity: str, created_ms: int) -> bytes:
        """Encode a letter as a MIME message. `identity` is the mail's id."""
        address = mailable_email(recipient)
        if address is None:
            raise ValueError("invalid e-mail address")
        sender = self.sender.with_branding(letter.branding, letter.sender)
        headers = personal_headers(sender, address, identity, created_ms, letter.unsubscribe)
        headers += common_headers(letter.subject, letter.language)
        organizer = (sender.name, sender.address)
        attendee = (letter.name, address)
        files = calendar_files(
            letter.calendar,
            letter.language,
            organizer,
            attendee,
            sender.base_url,
            created_ms,
            in_one_file=letter.has_one_calendar_file,
        )
        attachments = [calendar_part(file) for file in files]
        return compose(headers, letter.text, letter.html, (), attachments)

    def _template(
        self, draft: Draft, event: Event, custom: CustomText | None, branding: Branding = NO_BRANDING
    ) -> PreparedTemplate:
        kind = NoticeKind(draft.kind)
        variant = Variant(
            kind,
            status_of(kind),
            is_attendee=False,
            locale=locale_of(event, draft.locale),
            today_ms=_SAMPLE_TIME_MS,
            ticket_count=2,
        )
        if kind is NoticeKind.DAY_MOVED:
            variant = variant._replace(moved_from=event.spec.planned_start)
        return PreparedTemplate(self.texts, event, variant, self.sender, custom, branding)


def _event_or_sample(event: Event | None) -> Event:
    return event or Event(
        _SAMPLE_EVENT_ID,
        organizer="",
        spec=_sample_event(),
        hash_key="",
        created_ms=_SAMPLE_TIME_MS,
        changed_ms=_SAMPLE_TIME_MS,
        status=EventStatus.OPEN,
    )


@cache
def _sample_event() -> EventSpec:
    """An event with a title, venue and ticket in every language."""
    title, venue, ticket = (
        Text(DEFAULT, {language: _sample_text(language, name) for language in LANGUAGES})
        for name in ("event", "venue", "ticket")
    )
    return EventSpec(
        slug="sample",
        title=title,
        time_zone="Europe/Berlin",
        starts_local="2031-05-01T10:00",
        ends_local="2031-05-01T18:00",
        pools=(PoolSpec("main", 100),),
        ticket_types=(TicketType("standard", ticket, ("main",), 1500),),
        venue=venue,
    )


def _sample_text(language: str, name: str) -> str:
    return str(texts(language, "documents")["sample"][name])


def _parse_preview(raw: bytes) -> MailPreview:
    """Extract the subject, plain text and HTML from an encoded mail."""
    mail = BytesParser(_class=EmailMessage, policy=policy.default).parsebytes(raw)
    plain, html = mail.get_body(("plain",)), mail.get_body(("html",))
    assert plain is not None and html is not None, "every mail has both parts"
    return MailPreview(
        str(mail["subject"]), _content(plain), _with_pictures(_content(html), mail), str(mail["to"])
    )


def _with_pictures(html: str, mail: EmailMessage) -> str:
    """Embed the mail's inline images in the HTML as data URLs, so that a browser can show them."""
    for part in mail.walk():
        if part.get_content_maintype() == "image":
            encoded = b64encode(part.get_content()).decode("ascii")
            name = part["content-id"].strip("<>")
            html = html.replace(f"cid:{name}", f"data:{part.get_content_type()};base64,{encoded}")
    return html


def _content(part: MIMEPart) -> str:
    return str(part.get_content()).replace("\r\n", "\n")
