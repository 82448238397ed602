"""Tests that every kind of mail has one Jinja template, which renders in all languages from the text
catalogues.

There are two groups of mails. Notices (the kinds in `TEMPLATED`) are rendered by the notification service
from an event and a registration. Direct mails each have a dataclass, and are rendered by `render_mail`. In
the HTML part, `<a class="fill"` is a button.
"""

import re
from importlib.resources import files

import pytest
from jinja2 import Environment, nodes
from markupsafe import escape

from tests.support.notification.harness import NOW_MS, SENDER, SIGNER, event_spec, text
from tests.support.notification.mails import HOLDS, event, notice_data, render_notice
from veltrix.domain.events.event import BankTransfer
from veltrix.domain.mail.kinds import TEMPLATED, NoticeKind
from veltrix.domain.values import replace
from veltrix.features.followers.sign_up_mails import SignUpMail
from veltrix.features.invitations.sending import EventInvitationMail, InvitationCancelledMail
from veltrix.features.memberships.proofs import MembershipLinkMail
from veltrix.features.messaging.combined_mails import CombinedMail
from veltrix.features.messaging.direct_mail_rendering import render_mail
from veltrix.features.messaging.mail_accounts import AccountTestMail
from veltrix.features.payments.online import payer_mails
from veltrix.features.series import update_mails
from veltrix.features.series.bookings import mail_values as booking
from veltrix.features.series.bookings.email_sync import AddressCorrectedMail
from veltrix.features.tasks.announcer import SaleLine, SummaryMail, TasksMail
from veltrix.features.tasks.order_mails import NewOrdersMail, OrderLine
from veltrix.formats.encoding.change_webhooks import PublicTask
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting import mail_environment
from veltrix.formats.formatting.bank_transfers import BankTransferView
from veltrix.formats.formatting.event_changes import ChangeText
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.mail_cards import EventCard, ListedDate, dates_card
from veltrix.formats.texts import LANGUAGES, texts
from veltrix.pages.console.access.low_booking_alerts import LowBookingsMail
from veltrix.pages.console.access.sign_in_mails import InvitationMail, SignInMail
from veltrix.pages.site.followers.sale_alerts import SaleAlertMail
from veltrix.pages.site.registration.email_change import AddressChangedMail, AddressConfirmationMail
from veltrix.pages.site.series.pass_page import PassWithdrawalMail
from veltrix.pages.site.tickets.my_tickets import ListedRegistration, MyTicketsMail
from veltrix.ports.branding import Branding
from veltrix.ports.notification.previews import CalendarEntry
from veltrix.services.notification.mail import built_in_texts
from veltrix.services.notification.mail.renderer import Renderer

pytestmark = pytest.mark.extended

FOLDER = files("veltrix.formats.formatting") / "templates"
TITLE, URL, DAY, AMOUNT = "Rock & <Roll>", "https://example.org/r/1", "4 May, 10:00", "€5.00"
ACCOUNT = BankTransfer(account_holder="Club", iban="DE02120300000000202051", bic="BYLADEM1001", days=7)
TRANSFER = BankTransferView("Please pay.", ACCOUNT, ACCOUNT.iban, "RF18", "Be quick.")
EVENT_CARD = EventCard(TITLE, DAY, "Hall", month="May", day="4")
COURSE_CARD = EVENT_CARD._replace(
    date_count=2, months=[("May", [ListedDate("4", URL), ListedDate("11", "")])]
)
CONFIRMED = booking.BookingConfirmedMail(
    "en",
    title=TITLE,
    card=COURSE_CARD,
    first_day=DAY,
    amount=AMOUNT,
    amount_label="due",
    paid=AMOUNT,
    test_mode=True,
    bank_transfer=TRANSFER,
    url=URL,
)
REFUND = booking.RefundSummary(AMOUNT, AMOUNT, "The rest is refunded.")
PAYMENT = booking.BookingPaymentMail(
    "en",
    title=TITLE,
    card=EVENT_CARD,
    payment=AMOUNT,
    amount=AMOUNT,
    amount_label="due",
    reversed=False,
    cancelled=False,
    url=URL,
)
LINK = booking.NewLink(URL, DAY, TITLE, is_pass=False)
CHANGED = update_mails.ChangedOccurrence(URL, DAY, "Hall", DAY, DAY, paid_by_other=False, join_url=URL)
CANCELLED = update_mails.CancelledOccurrence(URL, DAY, booked_with_pass=True)
DIRECT_MAIL_EXAMPLES = [
    AddressChangedMail("en", TITLE, "help@example.org", for_all=True),
    AddressCorrectedMail("en", TITLE, URL),
    AddressConfirmationMail("en", TITLE, URL, hours=24),
    InvitationMail("en", URL, TITLE),
    EventInvitationMail(
        "en",
        card=EVENT_CARD,
        message=[TITLE, DAY],
        host=TITLE,
        price=AMOUNT,
        has_several_prices=True,
        companions=2,
        deadline=DAY,
        is_reminder=False,
        yes_url=URL,
        no_url=URL,
        unsubscribe=URL,
    ),
    EventInvitationMail(
        "en",
        card=EVENT_CARD,
        message=[],
        host="",
        price=AMOUNT,
        has_several_prices=False,
        companions=0,
        deadline="",
        is_reminder=True,
        yes_url=URL,
        no_url=URL,
        unsubscribe=URL,
    ),
    EventInvitationMail(
        "en",
        card=EVENT_CARD,
        message=[],
        host="",
        price="",
        has_several_prices=False,
        companions=0,
        deadline="",
        is_reminder=False,
        yes_url=URL,
        no_url=URL,
        unsubscribe=URL,
    ),
    EventInvitationMail(
        "en",
        card=EVENT_CARD,
        message=[],
        host="",
        price="",
        has_several_prices=False,
        companions=0,
        deadline="",
        is_reminder=True,
        yes_url=URL,
        no_url=URL,
        change=ChangeText(TITLE, DAY, TITLE),
        unsubscribe=URL,
    ),
    InvitationCancelledMail("en", EVENT_CARD, unsubscribe=URL),
    *(
        TasksMail(
            "en",
            URL,
            [
                PublicTask(
                    "a",
                    "a",
                    event=None,
                    count=1,
                    text=TITLE,
                    subject=DAY,
                    url=URL,
                    role="owner",
                    urgent=False,
                    deadline=None,
                )
            ],
            total,
        )
        for total in (1, 2)
    ),
    NewOrdersMail("en", URL, URL, [OrderLine(URL, TITLE, "2 × Regular", "€50", unpaid=1)], orders=1),
    NewOrdersMail(
        "en",
        URL,
        URL,
        [OrderLine("https://example.org/people", TITLE, "2 × Regular", "", unpaid=0)] * 2,
        orders=4,
    ),
    SummaryMail(
        "en",
        URL,
        [
            SaleLine(TITLE, tickets=2, paid="€50", taken=2, capacity=9),
            SaleLine(TITLE, tickets=-1, paid="", taken=0, capacity=9),
        ],
        tickets=1,
        open_tasks=2,
    ),
    LowBookingsMail("en", TITLE, [DAY, DAY], URL),
    CombinedMail("en", "Club", URL),
    MembershipLinkMail("en", TITLE, URL, "48151623"),
    SignUpMail("en", "Club", URL),
    SignUpMail("en", TITLE, URL, event="evt_1"),
    SaleAlertMail("en", TITLE, DAY, URL),
    SaleAlertMail("en", TITLE, "", URL),
    MyTicketsMail(
        "en",
        "Club",
        [
            ListedRegistration(
                URL,
                TITLE,
                DAY,
                refund_owed=True,
                one_of_several=True,
                tickets=[(2, "Adult")],
                registered_at=DAY,
            )
        ],
    ),
    MyTicketsMail(
        "en",
        "Club",
        [
            ListedRegistration(
                URL,
                TITLE,
                DAY,
                refund_owed=False,
                one_of_several=False,
                tickets=[],
                registered_at=DAY,
                transferred=True,
            )
        ],
    ),
    PassWithdrawalMail("en", TITLE, DAY, URL),
    SignInMail("en", URL),
    AccountTestMail("en"),
    booking.BookingCancelledMail("en", TITLE, REFUND, URL, COURSE_CARD),
    booking.BookingCancelledMail("en", TITLE, booking.RefundSummary(), URL, EVENT_CARD),
    replace(CONFIRMED, calendar=[CalendarEntry(event(), "uid", sequence=0)]),
    replace(CONFIRMED, card=EVENT_CARD._replace(dates=[ListedDate(DAY, URL, TITLE)]), bank_transfer=None),
    booking.BookingHeldMail("en", TITLE, COURSE_CARD, DAY, AMOUNT, URL),
    booking.BookingHeldMail("en", TITLE, COURSE_CARD, DAY, AMOUNT, URL, TRANSFER),
    booking.BookingLinksMail("en", TITLE, [LINK, LINK._replace(is_pass=True)]),
    booking.BookingRefundDecidedMail("en", TITLE, REFUND, URL),
    booking.BookingRefundDecidedMail("en", TITLE, booking.RefundSummary(AMOUNT), URL),
    booking.BookingRefundedMail("en", TITLE, AMOUNT, URL),
    PAYMENT,
    replace(PAYMENT, reversed=True),
    replace(PAYMENT, cancelled=True, amount_label=""),
    *(
        payer_mails.PayerRefundMail("en", TITLE, AMOUNT, test_mode=True, outcome=how)
        for how in ("", "failed", "otherwise")
    ),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED], refunded=True),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED], refunded=True, keeps_donation=True),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED], refunded=False),
    update_mails.SeriesCancelledMail(
        "en", TITLE, [CANCELLED._replace(booked_with_pass=False)], refunded=False
    ),
    update_mails.SeriesCancelledMail(
        "en", TITLE, [CANCELLED._replace(booked_with_pass=False, has_payments=True)], refunded=False
    ),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED._replace(transferred=True)], refunded=False),
    update_mails.SeriesChangedMail("en", TITLE, [CHANGED, CHANGED._replace(paid_by_other=True)]),
    update_mails.SeriesChangedMail("en", TITLE, [CHANGED._replace(used_tickets="stay_used")]),
    update_mails.SeriesChangedMail("en", TITLE, [CHANGED._replace(used_tickets="valid_again")]),
    update_mails.SeriesChangedMail("en", TITLE, [CHANGED], has_new_join_url=True),
    update_mails.SeriesChangedMail("en", TITLE, [CHANGED], change=ChangeText(TITLE, DAY, TITLE)),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED._replace(paid_elsewhere=True)], refunded=False),
]
"""Enough variants of each direct mail to render every text in its template."""
DIRECT_MAIL_TEMPLATES = {example.kind.template for example in DIRECT_MAIL_EXAMPLES}
TEMPLATES = sorted(path.name.removesuffix(".j2") for path in (FOLDER / "mails").iterdir())


def parse_template(template):
    return Environment(autoescape=True).parse((FOLDER / "mails" / f"{template}.j2").read_text("utf-8"))


def used_texts(template):
    """Return the key of each text in any branch, with the names of its arguments."""
    for call in parse_template(template).find_all(nodes.Call):
        if getattr(call.node, "name", "") == "_":
            for key in (
                constant.value for constant in call.find_all(nodes.Const) if "/" in str(constant.value)
            ):
                yield key, {argument.key for argument in call.kwargs}


def plural_forms(language, key):
    group, name = key.split("/")
    entry = texts(language, "mails")[group][name]
    return [entry] if isinstance(entry, str) else list(entry.values())


def is_shown(form, plain, html):
    """Return whether the text around the placeholders of `form` appears in both parts of a mail."""
    return all(piece in plain and escape(piece) in html for piece in re.split(r"{\w+}", form))


def test_templates_match_the_notice_kinds_and_each_direct_mail_has_an_example():
    kinds = set(NoticeKind) - {NoticeKind.MESSAGE, NoticeKind.TEST, NoticeKind.LETTER}
    assert (
        set(TEMPLATES)
        == {kind.template for kind in kinds}
        == DIRECT_MAIL_TEMPLATES | {kind.template for kind in TEMPLATED}
    )


@pytest.mark.parametrize("template", TEMPLATES)
def test_all_wording_is_in_the_catalogues(template):
    """The template has no words of its own, and uses every text under its name."""
    assert not re.findall(
        r"\w+", "".join(node.data for node in parse_template(template).find_all(nodes.TemplateData))
    )
    assert {f"{template}/{name}" for name in texts("en", "mails").get(template, ())} <= dict(
        used_texts(template)
    ).keys()


@pytest.mark.parametrize("kind", TEMPLATED)
def test_every_branch_of_a_notice_has_its_text_and_values(kind, monkeypatch):
    variables = {}

    def record_variables(path, layout, language, values):
        variables[path] = set(values)
        return mail_environment.render_template(path, layout, language, values)

    monkeypatch.setattr(built_in_texts, "render_template", record_variables)
    Renderer(SENDER, SIGNER, built_in_texts.BuiltInTexts()).mail(notice_data(kind))
    for key, arguments in used_texts(kind.template):
        english = plural_forms("en", key)
        needed = {*re.findall(r"{(\w+)}", "".join(english)), *(["count"] if len(english) > 1 else [])}
        assert needed <= arguments | variables[f"mails/{kind.template}.j2"], key


def test_right_to_left_mail_mirrors_the_layout_and_isolates_the_title(monkeypatch):
    monkeypatch.setattr(mail_environment, "direction", lambda _: "rtl")
    rendered = render_mail(CONFIRMED, "Ada")
    assert rendered.html.count(' dir="rtl"') == 2
    assert "text-align:left" not in rendered.html
    assert 'align="right"' not in rendered.html
    assert rendered.subject.endswith(f"dates: \u2068{TITLE}\u2069")


@pytest.mark.alike(every=3)  # every mail and every language still occurs
@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("kind", TEMPLATED)
def test_mails_of_notices_are_rendered_in_every_language(kind, language):
    """Each mail has a subject, the same heading in text and HTML, and at most one button."""
    sample_event = event(holds=HOLDS, languages=(language,))
    mail = render_notice(notice_data(kind, Person("Ada", "ada@example.org", language), of=sample_event))
    assert mail.message["subject"]
    assert mail.message["content-language"] == language
    assert " ".join(mail.visible_text.split()).startswith(mail.text.splitlines()[0])
    assert mail.html.count('<a class="fill"') <= 1


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("template", sorted(DIRECT_MAIL_TEMPLATES))
def test_direct_mails_show_all_their_wording(template, language):
    """Each sentence appears in both parts of some example, so each was rendered with the values it needs."""
    examples = [
        replace(example, language=language)
        for example in DIRECT_MAIL_EXAMPLES
        if example.kind.template == template
    ]
    rendered_mails = [render_mail(example, name) for example in examples for name in ("Ada", "")]
    plain = "".join(mail.subject + mail.text for mail in rendered_mails)
    html = "".join(mail.html for mail in rendered_mails)
    for key, _ in used_texts(template):
        assert any(is_shown(form, plain, html) for form in plural_forms(language, key)), key
    assert all(mail.subject and "\n" not in mail.subject for mail in rendered_mails)
    assert TITLE not in html
    assert all(
        mail.html.count('<a class="fill"') <= 1 and "\n\n\n" not in mail.text for mail in rendered_mails
    )
    assert "&amp;" not in plain + html.replace("Rock &amp; &lt;Roll&gt;", "")


def test_french_wording_gets_no_break_spaces_and_values_do_not():
    mail = booking.BookingRefundedMail("fr", "Yoga !", AMOUNT, URL)
    assert render_mail(mail, "").subject == "Remboursement de €5.00\u00a0: Yoga !"


def test_course_confirmation_has_the_expected_text_and_branding():
    branding = Branding(
        "Club",
        "/logo.png",
        logo_width=80,
        logo_height=40,
        colour="#aa0000",
        contact="help@example.org",
        imprint="https://example.org/imprint",
    )
    days = ("2027-01-21", "2027-01-28", "2027-02-04")
    specs = [
        event_spec(title=text("Clay"), starts_local=f"{day}T18:00", ends_local=f"{day}T20:00") for day in days
    ]
    card = dates_card([(spec, URL) for spec in specs], Formatter("en", NOW_MS, read_later=True))
    mail = booking.BookingConfirmedMail(
        "en",
        title="Clay",
        card=card,
        first_day="21 January",
        amount="€75",
        amount_label="at_door",
        paid="",
        test_mode=False,
        bank_transfer=None,
        url=URL,
    )
    rendered = render_mail(mail, "Ada", branding, "https://example.org")
    assert rendered.text == (
        "See you on 21 January\n\nTo pay at the door: €75\n\n"
        "Clay\n3 dates, Thursdays 18:00 to 20:00\nOld Brewery, Hall 3\nJanuary: 21, 28\nFebruary: 4\n\n"
        f"Show your tickets:\n{URL}\n\n"
        "-- \nQuestions? Just reply.\nImprint: https://example.org/imprint\n"
    )
    assert 'src="https://example.org/logo.png"' in rendered.html
    assert "background:#aa0000" in rendered.html


@pytest.mark.parametrize(
    ("changes", "expected_second_date"),
    [
        ({"starts_local": "2027-10-08T11:00"}, ("Friday 8 October, 11:00 to 18:00", "")),
        ({"venue": text("Barn")}, ("Friday 8 October, 10:00 to 18:00", "Barn")),
    ],
)
def test_dates_that_differ_are_listed_one_by_one(changes, expected_second_date):
    """No line claims the same hours or venue for all."""
    later = event_spec(**{"starts_local": "2027-10-08T10:00", "ends_local": "2027-10-08T18:00", **changes})
    card = dates_card([(event_spec(), ""), (later, "")], Formatter("en", NOW_MS, read_later=True))
    assert card.when == ""
    assert card.months == ()
    assert bool(card.venue) == ("venue" not in changes)
    assert (card.dates[1].label.replace("\u00a0", " "), card.dates[1].detail) == expected_second_date
