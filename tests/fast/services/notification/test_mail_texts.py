"""Tests for rendered mails: wording, languages, headers, MIME structure and calendar attachments.

`notice_data(kind, person, about=order, of=event)` builds a mail's input, and `render_notice` renders and
parses the mail: `text` is the plain part, and `visible_text` the text of the HTML part. The sample order has
tickets 17 (€49) and 18 (€19.50); `GUEST_TICKET` is ticket 18 after a transfer to its second holder.

A series is a recurring event, a booking covers several of its dates, and a pass is a ticket for several
visits.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime
from urllib.parse import unquote

import icalendar
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.notification.harness import HOLDS, NOW_MS, SENDER, SIGNER, TEXTS, attendees, text
from tests.support.notification.mails import (
    CONFIRMED,
    EVENT,
    GUEST_TICKET,
    HELD,
    REGISTRATION,
    SAMPLE_TICKETS,
    WAITLISTED,
    ParsedMail,
    event,
    notice_data,
    registration,
    render_notice,
)
from veltrix.domain.colours import shades_of
from veltrix.domain.events.event import (
    BankTransfer,
    Holds,
    PassTerms,
    PaymentTerms,
    SeriesMembership,
    TicketType,
)
from veltrix.domain.facts import FactKind
from veltrix.domain.mail.kinds import TEMPLATED, NoticeKind, spec_of
from veltrix.domain.orders.registration import PassVisit, Payment, PaymentMethod, RegistrationStatus, Ticket
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import AddressHashes, DateBefore, Person
from veltrix.formats.formatting.qr_codes import ticket_qr_code
from veltrix.ports.branding import NO_BRANDING, Branding
from veltrix.services.notification.mail.branding import MailBrandings
from veltrix.services.notification.mail.built_in_texts import BuiltInTexts
from veltrix.services.notification.mail.prepared_template import locale_of
from veltrix.services.notification.mail.renderer import Renderer, UnrenderableMail

pytestmark = pytest.mark.extended

ADA = Person("Ada Lovelace", "ada@example.org")
ANNA = Person("Anna Müller", "anna@example.org", "de-AT")
ORDER_WITH_GUEST = registration(items=(SAMPLE_TICKETS[0], GUEST_TICKET))
ORDER_LINK = f"https://tickets.example/r/{SIGNER.link(REGISTRATION, holder=1)}"
TICKET_CODES = [SIGNER.ticket_code(EVENT, ticket.number, ticket.holder) for ticket in SAMPLE_TICKETS]


@pytest.mark.parametrize("person", [ADA, ANNA], ids=["en", "de"])
@pytest.mark.parametrize("kind", TEMPLATED)
def test_every_mail_kind_renders_completely_in_english_and_german(kind, person):
    parsed = render_notice(notice_data(kind, person))
    german = person is ANNA
    title = "Herbsttagung & Messe" if german else "Autumn Conference & Fair"
    when = "Freitag, 1. Oktober, 10:00 bis 18:00 Uhr" if german else "Friday 1 October, 10:00 to 18:00"
    assert title in parsed.message["subject"]
    assert parsed.message["content-language"] == ("de" if german else "en")
    for body in (parsed.text, parsed.visible_text.replace("\u00a0", " ")):
        assert title in body
        assert when in body
        assert ("Alte Brauerei" if german else "Old Brewery") in body
        # No placeholder or internal value remains. U+E000 and U+E001 enclose personal placeholders.
        assert not re.search(r"[{}\ue000\ue001]|None|undefined|reg_|UTC", body)
    assert "http" not in parsed.visible_text
    if kind.spec.layout.link and kind is not NoticeKind.TICKET:  # a guest gets no link to the order
        assert ORDER_LINK in parsed.text
        code = (
            f"?code={SIGNER.mail_code(REGISTRATION, holder=1, person=registration().person)}"
            if kind is NoticeKind.UNVERIFIED
            else ""
        )
        assert parsed.links[0] == ORDER_LINK + code
        assert "https://tickets.example/tickets" in parsed.text
        if kind is not NoticeKind.TICKETS:
            assert parsed.links[1:] == ([unsubscribe_url(parsed)] if spec_of(kind).category else [])
    else:
        assert "/r/" not in parsed.text + parsed.html


def unsubscribe_url(parsed: ParsedMail) -> str:
    """Check the one-click unsubscribe headers (RFC 8058), and return their URL."""
    assert parsed.message["list-unsubscribe-post"] == "List-Unsubscribe=One-Click"
    url = parsed.message["list-unsubscribe"]
    assert url.startswith("<https://tickets.example/u/org_1/reminder/u1")
    assert url.endswith(">")
    return str(url[1:-1])


@pytest.mark.parametrize("kind", TEMPLATED)
def test_only_optional_mails_have_unsubscribe_headers(kind):
    parsed = render_notice(notice_data(kind))
    if not spec_of(kind).category:
        assert parsed.message["list-unsubscribe"] is None
        assert parsed.message["list-unsubscribe-post"] is None
        # The "my tickets" mail links to the mail preferences.
        assert ("/u/" in parsed.text + parsed.html) == (kind is NoticeKind.TICKETS)
        return
    url = unsubscribe_url(parsed)
    assert url in parsed.text
    assert url in parsed.html
    address = SIGNER.read_unsubscribe_token(url.rpartition("/")[2], "org_1", spec_of(kind).category)
    assert address == AddressHashes.from_secret(SIGNER.secret).of("org_1", "ada@example.org")


def test_confirmation_embeds_a_qr_code_per_ticket():
    parsed = render_notice(notice_data(NoticeKind.CONFIRMED))
    cover, *codes = parsed.images
    assert cover == f"https://tickets.example/e/{EVENT}/cover.png"
    assert [f"<{source.removeprefix('cid:')}>" for source in codes] == list(parsed.pictures)
    assert list(parsed.pictures.values()) == [
        ticket_qr_code("https://tickets.example", notice_data(NoticeKind.CONFIRMED).event.id, ticket).png()
        for ticket in TICKET_CODES
    ]
    notice_id = notice_data(NoticeKind.CONFIRMED).notice.id.removeprefix("ntc_")
    assert all(f"{notice_id}@tickets.example>" in content_id for content_id in parsed.pictures)


@pytest.mark.parametrize("kind", [NoticeKind.HELD, NoticeKind.WAITLISTED, NoticeKind.CANCELLED])
def test_mail_without_valid_tickets_has_no_images(kind):
    parsed = render_notice(notice_data(kind))
    assert parsed.images == []
    assert parsed.pictures == {}
    assert "multipart/related" not in [part.get_content_type() for part in parsed.message.walk()]


def test_envelope_sender_has_a_signed_notice_id_if_a_bounce_address_is_set():
    data = notice_data(NoticeKind.CONFIRMED)
    plain = Renderer(SENDER, SIGNER, TEXTS).mail(data)
    assert plain.sender == "no-reply@tickets.example"
    tagged = Renderer(replace(SENDER, bounces="bounces@tickets.example"), SIGNER, TEXTS).mail(data)
    local, _, domain = tagged.sender.partition("@")
    mailbox, _, token = local.partition("+")
    assert (mailbox, domain) == ("bounces", "tickets.example")
    assert len(local) <= 64  # SMTP's limit for a local part
    assert SIGNER.read_bounce(token) == data.notice.id
    assert SIGNER.read_bounce(token.upper()) == data.notice.id
    altered_token = token[:-1] + ("a" if token[-1] != "a" else "b")
    assert SIGNER.read_bounce(altered_token) is None


def test_confirmation_has_tickets_prices_total_and_calendar_invitation():
    person = replace_attendees(ADA, None, "Grace Hopper")
    parsed = render_notice(notice_data(NoticeKind.CONFIRMED, person))
    assert parsed.message["subject"] == "You are registered: Autumn Conference & Fair"
    assert "€49.00" not in parsed.text, "only HTML has columns"
    assert "€49.00" in parsed.visible_text, "only HTML has columns"
    for body in (parsed.text, parsed.visible_text):
        for expected in ("Standard", "€49", "Student", "€19.50", "Grace Hopper"):
            assert expected in body
        assert "€68.50" in body
        assert all(ticket in body for ticket in TICKET_CODES)
    assert parsed.method == "REQUEST"


def replace_attendees(person: Person, *names: str | None) -> Person:
    return Person(person.name, person.email, person.locale, attendees(*names))


def test_confirmation_has_the_expected_headers_and_mime_structure():
    parsed = render_notice(notice_data(NoticeKind.CONFIRMED))
    message = parsed.message
    assert message["from"] == "Autumn Tickets <no-reply@tickets.example>"
    assert message["to"] == "Ada Lovelace <ada@example.org>"
    assert message["message-id"] == f"<ntc_{'cd' * 16}@tickets.example>"
    assert message["date"].datetime == datetime.fromtimestamp(NOW_MS / 1000, UTC)
    assert message["auto-submitted"] == "auto-generated"
    assert message["mime-version"] == "1.0"
    assert message["reply-to"] is None
    assert message.get_content_type() == "multipart/mixed"
    content_types = [part.get_content_type() for part in message.walk()]
    assert content_types == [
        "multipart/mixed",
        "multipart/alternative",
        "text/plain",
        "multipart/related",
        "text/html",
        "image/png",
        "image/png",
        "text/calendar",
    ]


def test_configured_reply_to_is_set():
    renderer = Renderer(replace(SENDER, reply_to="hello@organizer.example"), SIGNER, TEXTS)
    assert (
        render_notice(notice_data(NoticeKind.CONFIRMED), renderer).message["reply-to"]
        == "hello@organizer.example"
    )


def test_rendering_a_notice_twice_gives_the_same_bytes():
    assert (
        render_notice(notice_data(NoticeKind.CONFIRMED)).raw
        == render_notice(notice_data(NoticeKind.CONFIRMED)).raw
    )


async def test_branding_sets_sender_logo_and_links_without_leaking_into_other_mails():
    branding = Branding(
        name="Müller & Söhne",
        logo="/images/org_1/a-640x160.png",
        logo_width=640,
        logo_height=160,
        colour="#ffee00",
        contact="events@example.org",
        imprint="https://www.example.org/imprint?a=1&b=2",
        privacy="https://www.example.org/privacy",
    )

    class FakeBrandingStore:
        async def find(self, organizer, event=""):
            return branding if (organizer, event) == ("org_1", EVENT) else NO_BRANDING

    renderer = Renderer(SENDER, SIGNER, TEXTS, brandings=MailBrandings(FakeBrandingStore()))
    plain = render_notice(notice_data(NoticeKind.CONFIRMED), renderer)
    data = notice_data(NoticeKind.CONFIRMED)
    await renderer.brandings.prepare([data.notice])
    parsed = render_notice(data, renderer)
    assert parsed.message["from"] == f"Müller & Söhne <{SENDER.address}>"
    assert parsed.message["reply-to"] == "Müller & Söhne <events@example.org>"
    logo = '<img class="logo" src="https://tickets.example/images/org_1/a-640x160.png"'
    assert f'{logo} alt="Müller &amp; Söhne" width="220" height="55"' in parsed.html
    assert f"background:{shades_of('#ffee00').light};color:#ffffff" in parsed.html
    for link in (branding.imprint, branding.privacy, "Questions? Just reply."):
        assert link in parsed.text
        assert link.replace("&", "&amp;") in parsed.html
    renderer.brandings = MailBrandings()
    assert render_notice(data, renderer).raw == plain.raw


CANCELLED_DATE_PHRASES = {
    "en": ("Friday 1 October, 10:00", "The other dates are not affected", "you can switch to another date"),
    "de": (
        "Freitag, 1. Oktober, 10:00 Uhr",
        "Die anderen Termine sind nicht betroffen",
        "einen anderen Termin",
    ),
    "fr": ("vendredi 1er octobre à 10:00", "Les autres dates ne sont pas concernées", "une autre date"),
}


@pytest.mark.parametrize("language", CANCELLED_DATE_PHRASES)
def test_mail_about_a_cancelled_series_date_says_that_other_dates_remain(language):
    """Only the contact is offered rebooking, not a guest."""
    day, other_dates_text, rebooking_text = CANCELLED_DATE_PHRASES[language]
    recipient = Person("Ada", "ada@example.org", language)
    mail_event = event(series=SeriesMembership("srs_1"))
    parsed = render_notice(notice_data(NoticeKind.EVENT_CANCELLED, recipient, of=mail_event))
    assert day in parsed.message["subject"]
    for body in (parsed.text, parsed.visible_text):
        collapsed_text = " ".join(body.replace("\u00a0", " ").split())
        assert re.match(r"\w+,? \S+ \w+", day)[0] in collapsed_text
        assert other_dates_text in collapsed_text
        assert rebooking_text in collapsed_text
    guest = render_notice(
        notice_data(NoticeKind.EVENT_CANCELLED, recipient, of=mail_event, single=True, about=ORDER_WITH_GUEST)
    )
    assert other_dates_text in " ".join(guest.text.split())
    assert rebooking_text not in " ".join(guest.text.split())


@pytest.mark.parametrize("language", CANCELLED_DATE_PHRASES)
def test_mail_identifies_a_moved_series_date_by_its_previous_time(language):
    """The date moved from 24 September to 1 October.

    If only the venue changes, the mail names the current day.
    """
    recipient = Person("Ada", "ada@example.org", language)
    mail_event = event(series=SeriesMembership("srs_1", moved_from="2027-09-24T10:00"))
    data = notice_data(
        NoticeKind.EVENT_CHANGED,
        recipient,
        of=event(series=SeriesMembership("srs_1", told=None, moved_from="2027-09-30T10:00")),
    )
    for reason, day in (("starts_local,venue", "24"), ("venue", "1")):
        data.fact = replace(data.fact, event_after=mail_event, reason=reason)
        parsed = render_notice(data)
        date_match = re.search(r"\((.+)\)$", parsed.message["subject"])
        assert date_match is not None
        assert day in re.findall(r"\d+", date_match[1])
        for body in (parsed.text, parsed.visible_text):
            assert date_match[1] in " ".join(body.replace("\u00a0", " ").split())


@pytest.mark.parametrize(
    ("language", "expected", "unexpected"),
    [
        ("en", "returns to your pass", "as long as there is room"),
        ("de", "Ihrer Mehrfachkarte gutgeschrieben", "solange Platz ist"),
        ("fr", "recréditée sur votre carnet", "tant qu’il y a de la place"),
    ],
)
def test_cancelled_date_mail_says_that_the_visit_returns_to_the_pass(language, expected, unexpected):
    order = registration(visit=PassVisit("vis_1", "reg_card"))
    recipient = Person("Ada", "ada@example.org", language)
    mail_event = event(series=SeriesMembership("srs_1"))
    body = " ".join(
        render_notice(notice_data(NoticeKind.EVENT_CANCELLED, recipient, order, of=mail_event)).text.split()
    )
    assert expected in body
    assert unexpected not in body


def series_mail_text(kind, order=None, person=ADA, **changes):
    """Return the text of a mail about a series date, with whitespace collapsed."""
    mail_event = event(series=SeriesMembership("srs_1"), **changes)
    return " ".join(render_notice(notice_data(kind, person, order, of=mail_event)).text.split())


def test_mails_about_a_pass_visit_mention_the_pass_instead_of_money():
    """The visit is returned only if the date was cancelled in time."""
    visit, return_text = PassVisit("vis_1", "reg_card"), "visit returns to your pass"
    assert "If you’ve paid" not in series_mail_text(NoticeKind.EVENT_CANCELLED, registration(visit=visit))
    assert "with your pass" in series_mail_text(NoticeKind.EVENT_CHANGED, registration(visit=visit))
    cancelled = [
        registration(RegistrationStatus.CANCELLED, visit=variant)
        for variant in (visit, replace(visit, spent=True))
    ]
    assert [return_text in series_mail_text(NoticeKind.CANCELLED, variant) for variant in cancelled] == [
        True,
        False,
    ]


@pytest.mark.parametrize("kind", [NoticeKind.CANCELLED, NoticeKind.EVENT_CANCELLED, NoticeKind.EVENT_CHANGED])
def test_mails_do_not_mention_a_pass_that_was_transferred(kind):
    status = RegistrationStatus.CANCELLED if kind is NoticeKind.CANCELLED else RegistrationStatus.CONFIRMED
    order = registration(status, visit=PassVisit("vis_1", "reg_card"))
    data = notice_data(kind, ADA, order, of=event(series=SeriesMembership("srs_1")))
    mails = [render_notice(replace(data, pass_is_gone=is_gone)).text for is_gone in (False, True)]
    assert ["your pass" in " ".join(mail.split()) for mail in mails] == [True, False]


def test_moved_or_cancelled_date_mail_offers_rebooking_or_a_refund():
    for kind in (NoticeKind.EVENT_CHANGED, NoticeKind.EVENT_CANCELLED):
        assert re.search("switch to another date.* refund", series_mail_text(kind))


@pytest.mark.parametrize("kind", [NoticeKind.CONFIRMED, NoticeKind.HELD])
def test_rebooking_mail_names_the_replaced_date(kind):
    """No separate mail is sent about the replaced date."""
    rebooked_person = Person(
        "Ada", "ada@example.org", instead_of=DateBefore("2027-09-24T10:00", booked=False)
    )
    assert "replaces the one on Friday 24 September, 10:00." in series_mail_text(kind, person=rebooked_person)


@pytest.mark.parametrize("method", [PaymentMethod.TRANSFER, PaymentMethod.AT_DOOR])
def test_reminder_for_a_booking_does_not_ask_for_a_single_dates_price(method):
    """The booking's page has the total and reference. A single replacement date is paid separately."""
    terms = PaymentTerms(transfer=BankTransfer("Acme", "DE02120300000000202051", days=7), at_door=True)
    order = registration(booking="bok_1", payment=Payment(method))
    body = series_mail_text(NoticeKind.REMINDER, order, payment=terms)
    assert "68.50" not in body
    assert "Reference" not in body
    assert "for all dates" in body
    rebooked_person = Person(
        "Ada", "ada@example.org", instead_of=DateBefore("2027-09-24T10:00", booked=False)
    )
    assert "68.50" in series_mail_text(NoticeKind.REMINDER, order, rebooked_person, payment=terms)


def test_expiry_mail_for_a_booking_mentions_the_other_dates():
    """Only the booking's first date gets a mail."""
    order = registration(RegistrationStatus.EXPIRED)
    bodies = [
        render_notice(notice_data(NoticeKind.EXPIRED, about=variant)).text
        for variant in (order, replace(order, booking="bok_1"))
    ]
    assert ["other dates" in body for body in bodies] == [False, True]


def test_cancellation_mail_in_a_booking_says_that_it_covers_only_one_date():
    order = registration(RegistrationStatus.CANCELLED)
    bodies = [
        series_mail_text(NoticeKind.CANCELLED, variant)
        for variant in (order, replace(order, booking="bok_1"))
    ]
    assert ["only about this date" in body for body in bodies] == [False, True]


def test_cancelled_pass_sale_has_no_date_in_the_subject():
    pass_type = TicketType(
        "ten",
        text("Ten visits"),
        ("main",),
        price_minor=9000,
        pass_terms=PassTerms(visits=10, months=12, visit_ticket_type="std"),
    )
    mail_event = event(series=SeriesMembership("srs_1"), ticket_types=(pass_type,))
    order = registration(items=(Ticket(number=1, ticket_type="ten", price_minor=9000, currency="EUR"),))
    parsed = render_notice(notice_data(NoticeKind.EVENT_CANCELLED, about=order, of=mail_event))
    assert parsed.message["subject"] == "Cancelled: Autumn Conference & Fair"


def test_render_cache_does_not_leak_text_between_event_versions():
    renderer = Renderer(SENDER, SIGNER, TEXTS)
    for version, title in enumerate(("Tea & Cake", "<b>50 %</b>", "Größte {{ title }}", "Tea & Cake")):
        data = notice_data(NoticeKind.CONFIRMED, of=replace(event(title=text(title)), version=version))
        assert renderer.mail(data) == Renderer(SENDER, SIGNER, BuiltInTexts()).mail(data)


def test_raw_mail_is_ascii_with_crlf_and_short_lines():
    for kind in TEMPLATED:
        raw = render_notice(notice_data(kind, ANNA)).raw
        assert raw.isascii()
        assert b"\n" not in raw.replace(b"\r\n", b"")
        assert b"\r" not in raw.replace(b"\r\n", b"")
        lines = [line for line in raw.split(b"\r\n") if not line.startswith(b"List-Unsubscribe: <")]
        assert max(map(len, lines)) <= 78  # a URL in a header cannot be folded
        assert raw.endswith(b"--\r\n")


def test_hold_mail_shows_the_local_deadline_and_asks_for_confirmation():
    parsed = render_notice(notice_data(NoticeKind.HELD))
    for body in (parsed.text, parsed.visible_text.replace("\u00a0", " ")):
        assert "until 15 January, 09:15." in body
        assert "Confirm your order" in body
        assert TICKET_CODES[0] not in body
    assert parsed.message["subject"].startswith("Please confirm")
    assert parsed.calendar is None


def test_hold_mail_asks_for_nothing_if_only_the_organizer_can_confirm():
    mail_event = event(holds=Holds(ttl_s=900, registrant_may_confirm=False))
    parsed = render_notice(notice_data(NoticeKind.HELD, of=mail_event))
    assert parsed.message["subject"].startswith("Tickets reserved")
    assert "Confirm" not in parsed.text
    assert "The organizer still has to confirm it" in parsed.text


def test_existing_hold_can_be_confirmed_after_the_event_disables_holds():
    parsed = render_notice(notice_data(NoticeKind.HOLD_EXTENDED, of=event(holds=None)))
    assert "Confirm your order" in parsed.text


def test_free_tickets_show_no_price_or_total():
    mail_event = event(ticket_types=(TicketType("std", text("Standard"), ("main",)),))
    tickets = (
        Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),
        Ticket(number=2, ticket_type="std", price_minor=0, currency="EUR"),
    )
    parsed = render_notice(
        notice_data(NoticeKind.CONFIRMED, about=registration(items=tickets), of=mail_event)
    )
    assert "€" not in parsed.text
    assert "Total" not in parsed.text


def test_contact_sees_neither_code_nor_holder_of_a_transferred_ticket():
    order = registration(items=(SAMPLE_TICKETS[0], GUEST_TICKET))
    person = replace_attendees(ADA, None, "Grace Hopper")
    parsed = render_notice(notice_data(NoticeKind.CONFIRMED, person, order))
    guest_code = SIGNER.ticket_code(EVENT, 18, holder=2)
    for body in (parsed.text, parsed.visible_text):
        assert "passed on" in body
        assert guest_code not in body
        assert TICKET_CODES[1] not in body
        assert "Grace Hopper" not in body
        assert TICKET_CODES[0] in body


def test_single_ticket_holder_sees_only_their_ticket_and_no_price():
    parsed = render_notice(notice_data(NoticeKind.TICKET, Person("Bob", "bob@example.org")))
    assert SIGNER.ticket_code(EVENT, 18, holder=2) in parsed.text
    assert "Standard" not in parsed.text
    assert "€" not in parsed.text + parsed.visible_text
    assert parsed.calendar is not None
    assert parsed.calendar["uid"] == f"{REGISTRATION}-18"


def test_cancelled_ticket_is_marked_and_excluded_from_the_total():
    tickets = (SAMPLE_TICKETS[0], replace(SAMPLE_TICKETS[1], active=False))
    data = notice_data(
        NoticeKind.TICKET_CANCELLED,
        about=registration(items=tickets),
        fact=FactKind.REGISTRATION_TICKET_CANCELLED,
        ticket_number=18,
    )
    parsed = render_notice(data)
    assert "- Student, €19.50 (cancelled)" in parsed.text
    assert TICKET_CODES[1] not in parsed.text
    assert "Total: €49\r" in parsed.text


def test_ticket_with_a_changed_type_is_marked():
    data = notice_data(NoticeKind.MOVED, fact=FactKind.REGISTRATION_MOVED, ticket_number=17)
    assert "- Standard, €49 (changed)" in render_notice(data).text


@pytest.mark.parametrize(
    ("kind", "status", "method"),
    [
        (NoticeKind.CONFIRMED, CONFIRMED, "REQUEST"),
        (NoticeKind.PROMOTED, CONFIRMED, "REQUEST"),
        (NoticeKind.PROMOTED_HELD, HELD, ""),
        (NoticeKind.WAITLISTED, WAITLISTED, ""),
        (NoticeKind.MOVED, CONFIRMED, "REQUEST"),
        (NoticeKind.MOVED, WAITLISTED, ""),
        (NoticeKind.RECEIVED, CONFIRMED, "REQUEST"),
        (NoticeKind.RECEIVED, HELD, ""),
        (NoticeKind.CANCELLED, RegistrationStatus.CANCELLED, "CANCEL"),
        (NoticeKind.HANDED_OVER, CONFIRMED, "CANCEL"),
        (NoticeKind.HANDED_OVER, WAITLISTED, ""),
        (NoticeKind.EXPIRED, RegistrationStatus.EXPIRED, ""),
        (NoticeKind.EVENT_CHANGED, CONFIRMED, "REQUEST"),
        (NoticeKind.EVENT_CHANGED, WAITLISTED, ""),
        (NoticeKind.EVENT_CANCELLED, CONFIRMED, "CANCEL"),
        (NoticeKind.EVENT_CANCELLED, HELD, ""),
    ],
)
def test_calendar_method_depends_on_mail_kind_and_registration_status(kind, status, method):
    parsed = render_notice(notice_data(kind, about=registration(status), of=event(holds=HOLDS)))
    assert parsed.method == method
    if parsed.calendar is not None:
        assert parsed.calendar["status"] == ("CANCELLED" if method == "CANCEL" else "CONFIRMED")


def test_times_are_correct_across_a_daylight_saving_change():
    night = event(starts_local="2027-10-30T20:00", ends_local="2027-10-31T04:00")
    parsed = render_notice(notice_data(NoticeKind.CONFIRMED, ANNA, of=night))
    when = "Sa., 30. Okt. 2027, 20:00 bis 04:00 Uhr"
    assert when in parsed.text
    assert when in parsed.visible_text.replace("\u00a0", " ")
    assert parsed.calendar is not None
    assert parsed.calendar.start == datetime(2027, 10, 30, 18, tzinfo=UTC)
    assert parsed.calendar.end == datetime(2027, 10, 31, 3, tzinfo=UTC)


def test_invisible_characters_are_removed_from_every_part():
    mail_event = event(title=text("Donau\u00addampf\u200bschiff"), venue=text("Halle\ufeff 3"))
    parsed = render_notice(
        notice_data(NoticeKind.CONFIRMED, Person("An\u00adna\u200b", "anna@example.org"), of=mail_event)
    )
    assert parsed.calendar is not None
    parts = parsed.message["subject"], parsed.text, parsed.visible_text, str(parsed.calendar["summary"])
    assert all("Donaudampfschiff" in part for part in parts)
    assert "You’re going, Anna\r\n" in parsed.text
    assert parsed.calendar["location"] == "Halle 3"


def test_calendar_entry_has_a_stable_uid_rising_sequence_and_no_secrets():
    first = render_notice(notice_data(NoticeKind.CONFIRMED, ANNA, seq=42)).calendar
    last = render_notice(notice_data(NoticeKind.EVENT_CANCELLED, ANNA, seq=43)).calendar
    assert first is not None
    assert last is not None
    assert first["uid"] == last["uid"] == REGISTRATION
    assert (first.sequence, last.sequence) == (42, 43)
    assert first["summary"] == "Herbsttagung & Messe"
    assert first["location"] == "Alte Brauerei, Halle 3"
    assert first.start == datetime(2027, 10, 1, 8, tzinfo=UTC)
    assert first.end == datetime(2027, 10, 1, 16, tzinfo=UTC)
    assert first.stamp == datetime.fromtimestamp(NOW_MS // 1000, UTC)
    assert first["organizer"] == "mailto:no-reply@tickets.example"
    assert first["attendee"] == "mailto:anna@example.org"
    assert first["attendee"].params["CN"] == "Anna Müller"
    assert first["url"] == f"https://tickets.example/e/{EVENT}"
    ical_text = first.to_ical().decode()
    assert "/r/" not in ical_text
    assert not any(ticket in ical_text for ticket in TICKET_CODES)


@given(
    name=st.text(st.characters(exclude_categories=["Cs"]), max_size=120),
    local=st.from_regex(
        r"[a-z!#$%&*+/=?^_`{|}~-][a-z!#$%&'*+/=?^_`{|}~-]{0,50}(?:\.[a-z]{1,5})?", fullmatch=True
    ),
    kind=st.sampled_from([NoticeKind.CONFIRMED, NoticeKind.EVENT_CANCELLED, NoticeKind.REMINDER]),
)
def test_calendar_attachment_is_valid_itip(name, local, kind):
    """Checks line format (RFC 5545), the required properties of REQUEST and CANCEL (RFC 5546, 3.2.2 and
    3.2.5), and the escaping of the attendee's URI (RFC 6068).
    """
    email = f"{local}@example.org"
    message = render_notice(notice_data(kind, Person(name, email))).message
    [part] = [mime_part for mime_part in message.walk() if mime_part.get_content_type() == "text/calendar"]
    raw = part.get_payload(decode=True)
    assert isinstance(raw, bytes)
    assert raw.endswith(b"END:VCALENDAR\r\n")
    assert b"\n" not in raw.replace(b"\r\n", b"")
    assert max(map(len, raw.split(b"\r\n"))) <= 75
    calendar = icalendar.Calendar.from_ical(raw)
    [entry] = calendar.walk("VEVENT")
    assert calendar["version"] == "2.0"
    method = "CANCEL" if kind is NoticeKind.EVENT_CANCELLED else "REQUEST"
    assert calendar["method"] == method
    assert entry.errors == []
    required = {
        "UID",
        "DTSTAMP",
        "DTSTART",
        "DTEND",
        "SUMMARY",
        "ORGANIZER",
        "ATTENDEE",
        "SEQUENCE",
        "STATUS",
    }
    assert required <= set(entry.keys())
    assert all(not isinstance(entry[key], list) for key in required)
    assert entry["status"] == ("CANCELLED" if method == "CANCEL" else "CONFIRMED")
    assert unquote(str(entry["attendee"])) == f"mailto:{email}"
    assert not {"?", "#", "&"} & set(str(entry["attendee"]))


HOSTILE_TEXTS = [
    "\r\nBcc: victim@example.org\r\n\r\nbody",
    '"><script>alert(1)</script>',
    "{{ 7 * 7 }}{% for x in y %}",
    "Ada; ATTENDEE:mailto:x@y\nUID:1",
    "👩‍👩‍👧‍👦 عمر الخيام",
    "\u202eevaoL adA",
    "=?utf-8?q?=0D=0ABcc:_x?=",
    "A" * 5_000,
    "--=_veltrix_alternative--",
    "\ue000link\ue001",
    ".",
    "",
]


@given(
    name=st.one_of(
        st.sampled_from(HOSTILE_TEXTS), st.text(st.characters(exclude_categories=["Cs"]), max_size=80)
    ),
    kind=st.sampled_from([NoticeKind.CONFIRMED, NoticeKind.TICKET, NoticeKind.EVENT_CANCELLED]),
)
def test_name_cannot_inject_headers_html_or_calendar_properties(name, kind):
    person = Person(name, "ada@example.org", "en", attendees(name, name))
    parsed = render_notice(notice_data(kind, person))
    assert [address.addr_spec for address in parsed.message["to"].addresses] == ["ada@example.org"]
    assert parsed.message["bcc"] is None
    assert parsed.message.keys().count("Subject") == 1
    assert "<script" not in parsed.html
    assert parsed.calendar is not None
    assert parsed.calendar["attendee"] == "mailto:ada@example.org"
    assert str(parsed.calendar["uid"]).startswith(REGISTRATION)
    assert len(parsed.raw) < 60_000
    assert max(len(line) for line in parsed.raw.split(b"\r\n")) <= 78


@given(
    title=st.one_of(
        st.sampled_from(HOSTILE_TEXTS), st.text(st.characters(exclude_categories=["Cs"]), max_size=200)
    )
)
def test_event_title_cannot_inject_headers_html_or_links(title):
    mail_event = event(title=text(title or "x"), venue=text(title or "x"))
    parsed = render_notice(notice_data(NoticeKind.CONFIRMED, of=mail_event))
    assert parsed.message["bcc"] is None
    assert "<script" not in parsed.html
    assert [link for link in parsed.links if link != title] == [ORDER_LINK]
    assert "€49" in parsed.text


@pytest.mark.parametrize("title", ["{{ 7*7 }}", "{% if true %}Fair{% endif %}", "{name}"])
def test_template_syntax_in_an_event_title_stays_text(title):
    parsed = render_notice(notice_data(NoticeKind.CONFIRMED, of=event(title=text(title))))
    assert parsed.message["subject"] == f"You are registered: {title}"
    assert title in parsed.text
    assert title in parsed.visible_text


def test_greeting_falls_back_to_the_address_if_the_name_is_empty():
    assert (
        "You’re going, ada@example.org"
        in render_notice(notice_data(NoticeKind.CONFIRMED, Person("\u202e", "ada@example.org"))).text
    )


@pytest.mark.parametrize(
    "address",
    ["xyz", "ada@b\r\nBcc: c@d", "a b@example.org", "x" * 388 + "@example.org", "ada@example.org> SIZE=1"],
)
def test_invalid_address_raises_an_error_that_omits_the_address(address):
    with pytest.raises(UnrenderableMail) as caught:
        render_notice(notice_data(NoticeKind.CONFIRMED, Person("Ada", address)))
    assert str(caught.value) == "invalid e-mail address"


@pytest.mark.parametrize(
    ("locale", "tag"),
    [
        ("de-CH-1996", "de-CH"),
        ("de-AT", "de"),
        ("fr-CA", "fr"),
        ("fi", ""),
        ("en-GB", "en"),
        ("", ""),
    ],
)
def test_locale_is_reduced_to_one_that_the_event_has_texts_for(locale, tag):
    """Otherwise made-up locales could fill the render cache."""
    mail_event = event(title=text("Fair"), venue=None)
    values = {"en": "Fair", "de": "Messe", "de-CH": "Mäss", "fr": "Foire"}
    mail_event = replace(
        mail_event, spec=replace(mail_event.spec, title=replace(mail_event.spec.title, values=values))
    )
    assert locale_of(mail_event, locale) == tag
    assert mail_event.spec.title.best(tag) == mail_event.spec.title.best(locale)


def test_mail_language_and_event_texts_fall_back_independently():
    mail_event = event(title=text("Fair"), venue=text("Hall"))
    parsed = render_notice(notice_data(NoticeKind.CONFIRMED, ANNA, of=mail_event))
    assert parsed.message["subject"] == "Sie sind angemeldet: Fair"
    italian = render_notice(notice_data(NoticeKind.CONFIRMED, Person("Zoe", "zoe@example.org", "it")))
    assert italian.message["subject"].startswith("You are registered")


GOLDEN_MAILS = {
    "confirmed.en": notice_data(NoticeKind.CONFIRMED, replace_attendees(ADA, None, "Grace Hopper")),
    "confirmed.de": notice_data(
        NoticeKind.CONFIRMED, Person("Jörg „Joe“ Müller-Lüdenscheidt", "joe@example.org", "de")
    ),
    "held.de": notice_data(NoticeKind.HELD, ANNA),
    "waitlisted.en": notice_data(NoticeKind.WAITLISTED),
    "event_cancelled.en": notice_data(NoticeKind.EVENT_CANCELLED),
    "ticket.en": notice_data(NoticeKind.TICKET, Person("عمر الخيام", "omar@example.org")),
}


@pytest.mark.parametrize("name", GOLDEN_MAILS)
def test_mail_matches_its_golden_file(name, goldens):
    raw = render_notice(GOLDEN_MAILS[name]).raw.replace(b"\r\n", b"\n")
    # PNG bytes depend on the zlib version. test_qr_codes.py checks the pixels.
    raw = re.sub(rb'(filename="ticket-\d+\.png"\n\n)[A-Za-z0-9+/=\n]+?(?=\n--)', rb"\1(a picture)", raw)
    goldens.check(f"mail/{name}.eml", raw)


def test_wallet_link_needs_wallet_support_and_a_valid_ticket():
    wallet_renderer = Renderer(replace(SENDER, wallet=True), SIGNER, TEXTS)
    offered = {
        kind
        for kind in (NoticeKind.CONFIRMED, NoticeKind.WAITLISTED, NoticeKind.CANCELLED)
        if ORDER_LINK + "/wallet" in render_notice(notice_data(kind), wallet_renderer).text
    }
    assert offered == {NoticeKind.CONFIRMED}
    assert "/wallet" in render_notice(notice_data(NoticeKind.CONFIRMED), wallet_renderer).html
    assert "/wallet" not in render_notice(notice_data(NoticeKind.CONFIRMED)).text


def test_an_online_event_has_its_time_zone_and_a_link():
    url = "https://meet.example.org/room/1?key=a&b"
    parsed = render_notice(notice_data(NoticeKind.HELD, of=event(venue=text(url))))
    assert url in parsed.text and url in parsed.links
    assert "10:00 to 18:00 Berlin time (UTC+2) meet.example.org" in parsed.visible_text
    assert "09:15 Berlin time (UTC+1)" in parsed.visible_text


def test_year_is_shown_based_on_the_notice_date_despite_the_render_cache():
    renderer = Renderer(SENDER, SIGNER, TEXTS)
    recent = notice_data(NoticeKind.CONFIRMED)
    early = replace(recent, notice=replace(recent.notice, created_ms=NOW_MS - 200 * 24 * 3_600_000))
    assert "1 October 2027, 10:00" in render_notice(early, renderer).text
    assert render_notice(recent, renderer).raw == render_notice(recent).raw
