"""Every mail is a template in every language, and every template is a mail that is sent."""

from dataclasses import replace
from importlib.resources import files

import pytest
from jinja2 import Environment, nodes

from tests.support.notification.mails import notice_data, rendered
from veltrix.console.access.low_booking_alerts import LowBookingsMail
from veltrix.console.access.sign_in_mails import InvitationMail, SignInMail
from veltrix.domain.event import BankTransfer
from veltrix.domain.notices import TEMPLATED
from veltrix.encoding.encryption import Person
from veltrix.messaging.direct_mail_rendering import render_mail
from veltrix.messaging.mail_accounts import AccountTestMail
from veltrix.payments.online import payer_mails
from veltrix.ports.branding import Branding
from veltrix.series import update_mails
from veltrix.series.bookings import mail_values as booking
from veltrix.series.bookings.bank_transfer import BankTransferView
from veltrix.series.bookings.email_sync import AddressCorrectedMail
from veltrix.site.registration.email_change import AddressChangedMail, AddressConfirmationMail
from veltrix.site.series.pass_page import PassWithdrawalMail
from veltrix.site.tickets.my_tickets import ListedRegistration, MyTicketsMail
from veltrix.texts import LANGUAGES, with_no_break_spaces

FOLDER = files("veltrix.texts")
INCLUDED = {"words", "booking_details"}
TITLE, URL, DAY, AMOUNT = "Rock & <Roll>", "https://example.org/r/1", "4 May, 10:00", "€5.00"
ACCOUNT = BankTransfer(account_holder="Club", iban="DE02120300000000202051", bic="BYLADEM1001", days=7)
TRANSFER = BankTransferView("Please pay.", ACCOUNT, ACCOUNT.iban, "RF18", "Be quick.")
DETAILS = booking.BookingDetails(["Hall"], True, TRANSFER, [booking.OccurrenceTerms(DAY, "No refunds.")])
OCCURRENCE = booking.ConfirmedOccurrence(URL, DAY, TITLE, "Hall")
REFUND = booking.RefundSummary(AMOUNT, "The rest is refunded.")
PAYMENT = booking.BookingPaymentMail("en", TITLE, [DAY], AMOUNT, AMOUNT, False, False, URL)
LINK = booking.NewLink(URL, DAY, TITLE, is_pass=False, confirmed=True)
CHANGED = update_mails.ChangedOccurrence(URL, DAY, "Hall", DAY, DAY, paid_by_other=False)
CANCELLED = update_mails.CancelledOccurrence(URL, DAY, booked_with_pass=True)
EXAMPLES = [
    AddressChangedMail("en", TITLE, "help@example.org", for_all=True),
    AddressCorrectedMail("en", TITLE, URL),
    AddressConfirmationMail("en", TITLE, URL, 24),
    InvitationMail("en", URL, TITLE),
    LowBookingsMail("en", TITLE, [DAY, DAY], URL),
    MyTicketsMail("en", "Club", [ListedRegistration(URL, TITLE, DAY, True, True, [(2, "Adult")], DAY)]),
    MyTicketsMail("en", "Club", [ListedRegistration(URL, TITLE, DAY, False, False, [], DAY, True)]),
    PassWithdrawalMail("en", TITLE, DAY, URL),
    SignInMail("en", URL),
    AccountTestMail("en"),
    booking.BookingCancelledMail("en", TITLE, [DAY], REFUND, URL),
    booking.BookingCancelledMail("en", TITLE, [DAY], booking.RefundSummary(), URL),
    booking.BookingConfirmedMail("en", TITLE, [OCCURRENCE], "", True, DETAILS),
    booking.BookingConfirmedMail("en", TITLE, [OCCURRENCE], AMOUNT, False, DETAILS),
    booking.BookingConfirmedMail("en", TITLE, [OCCURRENCE, OCCURRENCE], AMOUNT, False, DETAILS),
    booking.BookingHeldMail("en", TITLE, [DAY], DAY, AMOUNT, URL, DETAILS),
    booking.BookingLinksMail("en", TITLE, [LINK, LINK._replace(is_pass=True)]),
    booking.BookingRefundDecidedMail("en", TITLE, REFUND, URL),
    booking.BookingRefundedMail("en", TITLE, AMOUNT, URL),
    PAYMENT,
    replace(PAYMENT, reversed=True),
    replace(PAYMENT, cancelled=True, due=""),
    *(payer_mails.PayerRefundMail("en", TITLE, AMOUNT, practice) for practice in (False, True)),
    *(payer_mails.PayerRefundFailedMail("en", TITLE, AMOUNT, practice) for practice in (False, True)),
    *(payer_mails.PayerRefundOtherwiseMail("en", TITLE, AMOUNT, practice) for practice in (False, True)),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED], refunded=True),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED], refunded=False),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED._replace(booked_with_pass=False)], False),
    update_mails.SeriesCancelledMail("en", TITLE, [CANCELLED._replace(transferred=True)], False),
    update_mails.SeriesChangedMail("en", TITLE, [CHANGED, CHANGED._replace(paid_by_other=True)]),
]
DIRECT = {example.template for example in EXAMPLES}


def wording(language, template):
    """The pieces of text between a template's tags."""
    source = (FOLDER / language / "mails" / f"{template}.j2").read_text("utf-8")
    data = Environment(autoescape=True).parse(source).find_all(nodes.TemplateData)
    return [line.strip() for node in data for line in with_no_break_spaces(node.data).splitlines()]


@pytest.mark.parametrize("language", LANGUAGES)
def test_every_template_is_a_notice_or_has_an_example(language):
    """No template is missing, and none escapes the tests."""
    templates = [path.name.removesuffix(".j2") for path in (FOLDER / language / "mails").iterdir()]
    assert sorted(templates) == sorted([*TEMPLATED, *DIRECT, *INCLUDED])


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("kind", TEMPLATED)
def test_mails_of_notices_are_rendered_in_every_language(kind, language):
    """Each has a subject and greets its recipient in both parts."""
    mail = rendered(notice_data(kind, Person("Ada", "ada@example.org", language)))
    assert mail.message["subject"]
    assert mail.message["content-language"] == language
    assert "Ada" in mail.text
    assert "Ada" in mail.html


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("template", sorted(DIRECT))
def test_direct_mails_show_all_their_wording(template, language):
    """Each sentence appears in both parts of some example, so each was rendered with the values it needs."""
    examples = [replace(example, language=language) for example in EXAMPLES if example.template == template]
    letters = [render_mail(example, name) for example in examples for name in ("Ada", "")]
    text = "".join(letter.subject + letter.text for letter in letters)
    html = "".join(letter.html for letter in letters)
    assert [piece for piece in wording(language, template) if piece not in text or piece not in html] == []
    assert all(letter.subject and "\n" not in letter.subject for letter in letters)
    assert TITLE not in html
    assert "&amp;" not in text + html.replace("Rock &amp; &lt;Roll&gt;", "")


def test_french_wording_gets_no_break_spaces_and_values_do_not():
    """A line never breaks before a colon of ours, and an organizer's title stays as it was typed."""
    mail = booking.BookingRefundedMail("fr", "Yoga !", AMOUNT, URL)
    assert render_mail(mail, "").subject == "Remboursement effectué\u00a0: Yoga !"


def test_the_layout_has_greeting_lead_body_note_and_footer():
    """The plain text of a whole mail. Names are escaped only in HTML."""
    branding = Branding(contact="help@example.org", imprint="https://example.org/imprint")
    letter = render_mail(SignInMail("en", URL), "Ada O'Neill", branding)
    assert letter.text == (
        "Hello Ada O'Neill,\n\n"
        "this link signs you in to Veltrix. It works once, for 15 minutes.\n\n"
        f"{URL}\n\n"
        "If you did not ask for it, ignore this mail. Give the link to nobody.\n\n"
        "-- \nQuestions? Write to help@example.org\nImprint: https://example.org/imprint\n"
    )
    assert "Hello Ada O&#39;Neill," in letter.html
