"""Tests that parsers ignore the labels, quotes and other decoration pasted along with a value.

`decorated` randomly adds such decoration, using one of the given labels, and `grouped` splits a value into
groups of characters.
"""

from random import Random

import pytest

from tests.support.pasted_values import AMOUNTS, TICKET, decorated, grouped
from tests.support.platform import order_body, running_platform
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.features.payments.bank.refund_file_operations import parse_bank_account
from veltrix.formats.formatting.bank_accounts import parse_bic, parse_iban
from veltrix.formats.formatting.codes import loose_spellings, parse_colour, parse_secret
from veltrix.formats.formatting.number_parsing import parse_amount
from veltrix.formats.formatting.vat_ids import EXAMPLES, parse_tax_number, parse_vat_id
from veltrix.foundation.web.links import parse_scan

IBAN = "DE02120300000000202051"
IBANS = (IBAN, "NL91ABNA0417164300", "FR1420041010050500013M02606", "MT84MALT011000012345MTLCAST001S")
VAT_LABELS = (
    *(
        "USt-IdNr. ",
        "USt-IdNr.: ",
        "UID ",
        "Umsatzsteuer-Identifikationsnummer ",
        "VAT ",
        "VAT No. ",
        "VAT ID ",
    ),
    *(
        "VAT Reg. No: ",
        "N° TVA ",
        "Numéro de TVA intracommunautaire : ",
        "BTW-nummer ",
        "P.IVA ",
        "NIF ",
        "DIČ ",
    ),
    *("ΑΦΜ ", "Org.nr. ", "Company VAT no ", "Tax ID # "),
)


@pytest.mark.parametrize("seed", range(5))
def test_decoration_never_changes_the_parsed_value(seed):
    random = Random(seed)
    for iban in IBANS * 10:
        text = decorated(
            random, grouped(random, iban), ("IBAN ", "IBAN: ", "IBAN-Nr. ", "Numéro de compte : ")
        )
        assert parse_iban(text) == iban, text
    for bic in ("COBADEFFXXX", "BICSITMM", "GENODEF1M04") * 10:
        text = decorated(random, bic, ("BIC ", "SWIFT/BIC: ", "Code BIC : ", "SWIFT code ", "BIC-Code: "))
        assert parse_bic(text) == bic, text
    for vat_id in [*EXAMPLES.values(), "XI123456727"] * 4:
        text = decorated(random, vat_id, VAT_LABELS)
        assert parse_vat_id(text, random.choice(("DE", "US", "NO", ""))) == vat_id, text
    for _ in range(30):
        text = decorated(random, grouped(random, TICKET), ("Ticket ", "Code: ", "Ticket 1: "))
        assert parse_scan(text).ticket_code == TICKET, text
        text = decorated(random, "sk_test_4aB-c", ("Secret key: ", "STRIPE_KEY=", "Bearer "))
        assert parse_secret(text) == "sk_test_4aB-c", text
        text = decorated(random, random.choice(("#33AA66", "3a6", "rgb(51, 170, 102)")), ("HEX ", "Farbe: "))
        assert parse_colour(text) == "#33aa66", text
        text = decorated(
            random, random.choice(("SUMMER-2031", "summer 2031", "Summer2031")), ("Code ", "Bon: ")
        )
        assert "summer-2031" in loose_spellings(text), text
    for value, currency, language, minor in AMOUNTS:
        if minor and not set(value) & set(":“"):
            text = decorated(random, value, ("Betrag: ", "Ticket-Preis: ", "Montant : "))
            assert parse_amount(text, currency, language) == minor, text


@pytest.mark.parametrize(("text", "currency", "language", "minor"), AMOUNTS)
def test_amounts_are_read_or_refused(text, currency, language, minor):
    """The browser-side parser is tested with the same table."""
    result = parse_amount(text, currency, language)
    assert (result if isinstance(result, int) else None) == minor


@pytest.mark.parametrize(
    "text", [f"IBAN{IBAN}", f"{IBAN} BIC BYLADEM1001", f"Ada, {IBAN} (DKB)", f"\u202a{IBAN}"]
)
def test_iban_is_extracted_from_surrounding_text(text):
    assert parse_bank_account("Ada", text).iban == IBAN


@pytest.mark.parametrize("text", [IBAN[:-1], f"{IBAN}7", f"{IBAN} 7", f"{IBAN} or {IBANS[1]}", "IBAN", ""])
def test_iban_of_the_wrong_length_or_two_ibans_are_rejected(text):
    assert parse_iban(text) is None


def test_bic_is_extracted_without_mistaking_its_label_for_part_of_it():
    texts = (
        "coba de ff xxx",
        "B.I.C. COBADEFFXXX",
        f"IBAN: {IBAN} BIC: COBADEFFXXX",
        "COBADEFFXXX (Commerzbank)",
    )
    assert {parse_bic(text) for text in texts} == {"COBADEFFXXX"}
    assert [parse_bic(text) for text in ("BIC COBAD", "SWIFT COBADE", "COBADEFFX", " ")] == [None] * 3 + [""]


def test_tax_number_loses_its_label_but_keeps_its_separators():
    labels = ("", "Steuernummer: ", "St.-Nr. ", "Tax no. ")
    assert {parse_tax_number(f"{label}22/815/08154") for label in labels} == {"22/815/08154"}


async def test_access_codes_match_however_they_are_pasted():
    """An exact match wins, even if it looks like a label followed by another code."""
    percents = {"EARLY-BIRD": 10, "Code Red": 20, "Red": 30}
    async with running_platform() as platform:
        event = await platform.open_event(
            categories=[{"key": "conf", "title": "Evening", "price": {"amount_minor": 1000}}],
            payment={"at_door": True},
            access_codes=[
                {"code": code, "discount": {"percent": percent}} for code, percent in percents.items()
            ],
        )
        price_by_input = {
            "Code: „early–bird“.": 900,
            "earlybird": 900,
            "code red": 800,
            "“Code Red”": 800,
            "Code: red": 700,
        }
        for number, (text, minor) in enumerate(price_by_input.items()):
            body = order_body(f"Ada{number}") | {"access_code": text, "seats": [{"category": "conf"}]}
            created = (await platform.register(event, body)).json()
            assert created["registration"]["seats"][0]["price"]["amount_minor"] == minor, text


async def test_pasted_codes_find_their_registration():
    """A search for a payment reference or a ticket code may have its label."""
    async with running_platform() as platform:
        event = await platform.open_event(
            categories=[{"key": "std", "title": "Evening", "price": {"amount_minor": 1000}}],
            payment={
                "transfer": {"account_holder": "Club", "iban": f"IBAN: {IBAN}", "bic": "BIC: BYLADEM1001"}
            },
        )
        orders = [(await platform.register(event, order_body(name))).json() for name in ("Ada", "Bob")]
        registration = await platform.externals.ports.queries.registration(orders[0]["registration"]["id"])
        ticket = platform.signer.ticket_code(event, registration.items[0].number, 1)
        for code in (payment_reference(registration), ticket, ticket[:12]):
            text = decorated(Random(len(code)), code, ("Verwendungszweck: ", "Ref. ", "Code: "))
            page = (
                await platform.organizer.get(f"/v1/events/{event}/registrations", params={"q": text})
            ).json()
            assert [row["id"] for row in page["items"]] == [registration.id], text
