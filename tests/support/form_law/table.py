"""What the law cannot read from a page. Keys are regular expressions for "FORM" or "FORM: FIELD"."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

ACTIONS = (
    "(add|cancel|check|choose|copy|create|erase|import|invite|make|preview|settle|start|upload|write).*",
    "answerApplications|changeFinances.*|changeSuppressions|chosenPeople|keysForm|manageDoors.*|postpone.*",
    "passkeyForm|personAction (?!edit|note).*|saveDays|saveSetting item|saveTickets [txcb]|seriesAction.*",
    "savePaymentAccount.*|setPriceArea.*|changeSeatingPlan.*|signIn.*|teamForm|countNames|stopNameExpiry",
    "saveClassList|withdrawPersonConsent|removeFollower|closeSeriesPeriod.*",
)
"""The forms that do or add something. All others edit what they show."""

DUPLICATES = ("createEvent event", "printForm print", "saveMailAccount")
"""The forms that are tried under another name."""

POSTED_PAGES = {".*/seating/area": {"selection": "A: 1"}}
"""The pages that another form opens, by path, with what that form sends."""

UNSAVED = (
    "printForm.*: (category|status|skip|paper|for_all)",
    "(changeMessage|changeNews|saveTemplate).*: (as|email)",
    "save(Branding|EventBranding|SectionCard): remove",
    "saveVat: keep_sold_vat",
)
"""The fields of a setting's form that apply only once, such as the address for a test mail."""

BOOKKEEPING = (r".*/(version|\w+ed_at|changes|decision)(/.*)?",)
"""The parts of API responses that record a change, by JSON pointer."""

EXAMPLES = {
    "printForm.*: (width|height)": "70",
    "(changeSeatingPlan|setPriceArea).*: selection": "A: 1",
    "changeMessage.*: when": "before_start",
    "changeNews.*: when": "at",
    "changeSeriesCalendar: until": "2031-07-01",
    "closeSeriesPeriod: from": "2031-03-24",
    "closeSeriesPeriod: to": "2031-03-26",
    "changeSlots: minutes": "20",
    "saveMailAccount.*: .*port": "2525",
    "saveMailAccount.*: microsoft.tenant": "example.onmicrosoft.com",
    "saveLegal: contact": "law@example.org",
    ".*: iban": "DE89370400440532013000",
    ".*: bic": "BYLADEM1001",
    ".*: time_zone": "Europe/Vienna",
    ".*: join_url": "https://meet.example.org/law",
    "saveSectionCard: url": "https://example.org/law",
    ".*: sites": "https://law.example.org",
    ".*MembershipList.*: domains": "law.example.org",
    "uploadMemberships: file": "Name,E-mail\nLaw Guest,law@example.org",
    ".*: addresses": "Law Guest <law@example.org>",
    ".*: vat_id": "CHE-116.281.710 MWST",
    ".*: postal_code": "8003",
    "(.*Slots|createEvent.*): times": "10:00-12:00",
    "saveSeatingText: hall": "[main]\nA: 1-8",
    "saveMailAccount.*: .*host": "mail.example.org",
    "savePaymentAccount stripe: secret": "sk_test_law",
    "saveSetting question: .*(minimum|maximum)": "3",
    "changeSeriesCalendar: day_numbers": "3",
}
"""Valid values of the fields that have a format of their own."""

COMPANIONS = {
    "addPersonForm: form": {
        "email": "law@example.org",
        "category": "vip",
        "answer.terms": "true",
        "answer.firm": "Law Ltd",
    },
    "createEvent performances: form": {"rows": "8", "row_seats": "12"},
    "createEvent.*: online_seats": {"venue": "Town hall", "join_url": "https://meet.example.org/law"},
    "createEvent tours: form": {"weekday.2": "1"},
    "choose(Bank|Statement)Columns.*: form": {"column.A": "day", "column.B": "amount"},
    "chooseColumns: form": {
        "column.A": "name",
        "column.B": "email",
        "column.C": "answers.firm",
        "column.D": "answers.terms",
        "category": "vip",
    },
    "previewEndOfTickets: (subject|text).en": {"subject.en": "News", "text.en": "Hello"},
    "changeWebhook: form": {"url": "https://hooks.example.org/public"},
    "setPriceArea.*: form": {"title": "Balcony"},
    "chosenPeople: form": {"action": "download"},
    "(changeSeriesCalendar|makeSeries|saveDays): form": {"step": "save"},
    ".*: position.1": {"repeat": "month_weeks"},
    ".*: day_numbers": {"repeat": "month_days"},
    "(changeSeriesCalendar|makeSeries|saveDays): until": {"end": "until"},
    ".*: min_people": {"exclusive": "1"},
    "changeSlots: pause": {"minutes": "20"},
    ".*(Message|News).*: time": {"when": "at"},
    ".*Message.*: before_start.days": {"when": "before_start"},
    ".*Message.*: after_end.days": {"when": "after_end"},
    "changeMessage.*: form": {"action": "sure"},
    "changeNews.*: form": {"action": "sure"},
    "saveMailAccount.*: form": {
        "password": "law-secret",
        "username": "law",
        "port": "587",
        "security": "starttls",
    },
    "saveMailAccount.*: microsoft.tenant": {"microsoft.client_id": "11111111-2222-3333-4444-555555555555"},
    "saveSetting refunds: (returning_until|back.*)": {
        "terms": "",
        "back.0.percent": "50",
        "back.0.hours": "48",
    },
    "saveSetting question: .*allow_later": {"kind": "file", "min_age": "", "max_age": ""},
    "(addSlots|createEvent appointments|createEvent tours): form": {"minutes": "30", "titles": "Room"},
    "createEvent( event| course| performances)?: form": {"seats": "30"},
    "keysForm: form": {"read": "1"},
    "writeNews.*: form": {"action": "draft", "subject.en": "News", "text.en": "Hello"},
    "writeMessage.*: form": {"action": "draft", "subject.en": "News", "text.en": "Hello"},
    "saveTemplate.*: form": {"action": "save"},
    "printForm.*: form": {"action": "save"},
    "printForm.*: (width|height)": {"labels": "own", "width": "91", "height": "56"},
    "saveTickets [tx]: form": {"title": "Balcony", "price": "20"},
    "saveTickets c: form": {"code": "LAW2031"},
    "saveTickets b: form": {"label": "Press", "count": "5"},
    "saveTickets [cb].*: .*(value|kind)": {"kind": "percent", "value": "5"},
    r"saveTickets .*\.s0\..*": {"s0.price": "5", "s0.until": "2031-05-01"},
    r"saveTickets .*\.part.*": {"part": "Food", "part_price": "2", "part_tax": "7"},
    "saveTickets discounts: d0.*": {"percent": "10", "min_tickets": "2"},
    "saveSetting question: .*(minimum|maximum)": {"kind": "number", "min_age": "", "max_age": ""},
    "saveSetting question: .*choices": {"kind": "choice", "min_age": "", "max_age": ""},
    "saveSetting draw: draw.*": {"draw_closes": "2031-05-01T10:00"},
}
"""What else is entered with a field, or always if the field is "form". A row's prefix is left out."""

_DEFAULT = "An empty field stands for the default, which the form then shows."
_HIDDEN = "The form hides the fields that no longer apply."
_NO_API = "Signing in is not part of the API, which the law watches."
_SAME_MEANING = "The same value is written in another way."
EXCEPTIONS = {
    "changeSlots: min_people is saved as '', .*": _DEFAULT,
    "changeSlots: (minutes|pause) (changes times|is saved as '3').*": "The times list the new slots.",
    "changeSlots: pause (changes minutes .* to ''|is saved as '900'.*)": "Only one slot fits the period.",
    "changeSlots: times leaves /programme/0/slots/count .*": "A published slot is hidden, but not removed.",
    "saveMailAccount 1: imap.host changes imap.*": "The port and the encryption are detected.",
    "saveSeatingText: hall leaves /pools/.*": "The first plan turns the event's seats into a price area.",
    r"saveTickets t-row: \S+ leaves /categories/box/(after|pools) .*": "A published step or pool stays.",
    "saveTickets x-row: x0.who leaves .*/needs_code .*": "The lock moves from a code to its ticket type.",
    "changeSeriesCalendar: add is saved as '2031.*": "An added date gets a checkbox.",
    "changeSeriesCalendar: every is saved as '', .*": _DEFAULT,
    r"changeSeriesCalendar: \S+ changes on\..*": "The dates follow from the rule, and are previewed.",
    r"changeSeriesCalendar: (repeat changes (day|position)\.|(end|until) changes count).*": _HIDDEN,
    r"changeSeriesCalendar: \S+ leaves /rule as FREQ=WEEKLY(;BYDAY=TU)?;COUNT=3(;INTERVAL=1)?, .*": (
        _SAME_MEANING
    ),
    r"saveMailAccount 1: \S*host is saved as .*, but shows 'xn--.*": _SAME_MEANING,
    "checkTicket ticket: (form is never accepted|ticket is not named .*): Invalid ticket.*": (
        "The law knows no ticket's code, and the verdict names the code."
    ),
    "saveLanguages: language.en leaves /languages .*": _SAME_MEANING,
    r"saveSetting (languages|reminders): \S+ leaves /\1 .*": _SAME_MEANING,
    "saveSetting methods: transfer leaves /payment/transfer/.*": "The whole account is removed.",
    "passkeyForm: (?!.* is lost).*The passkey was not accepted.*": "Only a script creates a passkey.",
    "passkeyForm remove: form did nothing.*": _NO_API,
    "endSessions: form did nothing.*": _NO_API,
    "signInMail: form did nothing.*": _NO_API,
    "printForm certificates print: (heading|text) is saved as '', .*": _DEFAULT,
    "saveInvoices seller: country is saved as '', .*": "The VAT ID then names the country.",
    "saveSeriesOption warning: days is saved as '', .*": _DEFAULT,
    "saveSeriesOption warning: people changes days .*": "Without a number, the warning is off.",
    r"saveSetting \w+: \w*(days|seats|percent) is saved as '', .*": _DEFAULT,
    "saveSetting question: q0.(kind changes q0.m.._age|each changes q0.ticket).*": _HIDDEN,
    "saveSetting question: q0.choices is saved .*": "Each saved choice gets a field of its own.",
    "saveSetting refunds: (terms changes back|(returning_until|back.*) is lost).*": "A preset sets them.",
    r"saveTickets \S+: (x0.seats|seats_each) is saved as '', .*": _DEFAULT,
    "saveTickets [bc]-row: .0.kind changes .0.value .* to ''": "Some kinds of code have no amount.",
    "saveTickets t-row: t..members is saved as '', .*": "Adding the option again preselects the only list.",
    "saveTickets t-row: t..admits is never saved.*": "The size of a group is fixed once it is published.",
    "saveWebsite: sites is refused with 200 .*": "The limit is that of one address.",
    "writeMessage preview: as is lost .*": "The changed filters no longer select that person.",
    "changeMessage preview: as is lost .*": "The changed filters no longer select that person.",
    "saveTemplate preview: html changes own_html .*": "The box says whether there is any HTML.",
}
"""The breaches that are intended, each with its reason. A row fails when it is no longer needed."""

UNREACHED = {
    **dict.fromkeys(("newEventPreview", "signInPasskey"), "only a script submits it"),
    "reissueInvoices": "a button for invoices that only release 1.1.0 could issue",
}
"""The routes for which the sample data shows no form, each with its reason."""


def matching(patterns: Iterable[str], text: str) -> list[str]:
    return [pattern for pattern in patterns if re.fullmatch(pattern, text)]


def lookup(table: Mapping[str, str], text: str) -> str | None:
    return next((table[pattern] for pattern in matching(table, text)), None)
