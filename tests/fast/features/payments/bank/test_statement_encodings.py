"""A bank statement records nothing twice, in whichever encoding it is read."""

import pytest

from tests.support.payments.questions import StatementImporter
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import running_platform

pytestmark = pytest.mark.extended

STATEMENT = "Date;Name;Purpose;Amount;Currency\r\n2027-01-11;{};Tickets;25,00;EUR\r\n"


async def results(importer, file, encoding=""):
    report = await importer.import_statement(file, f"?encoding={encoding}" if encoding else "")
    return [payment["result"] for payment in report["payments"]]


@pytest.mark.parametrize(
    ("payer", "encoding", "released_guess", "released_key"),
    [
        ("Jürgen Müller", "cp1252", "cp1252", "76fff8f0f3bc63d6f3b6e22b2a7bfba2"),
        ("Jürgen Müller", "mac_roman", "cp1252", "437ccd381101ea6094fd33ff7cb36da4"),
        ("Bartłomiej Mały", "cp1250", "cp1250", "89330325980183f276c5868aae764503"),
        ("Michał Wąsik", "iso8859-2", "cp1250", "773069ba88c6230991bb20c9b7291e59"),
        ("Zoé Lefèvre", "cp850", "cp850", "418a0a643c0e0798d0e747cabfd09bbb"),
        ("ﾔﾏﾀﾞ ﾀﾛｳ", "cp932", "cp1251", "a57c90aaac3241bdd399bd3cbc3bb096"),
    ],
)
async def test_payment_that_the_last_release_imported_is_known(payer, encoding, released_guess, released_key):
    """The guesses and keys are the output of the reader of 1.3.0 for these files."""
    file = STATEMENT.format(payer).encode(encoding)
    async with running_platform() as platform:
        ada = await order_by_transfer(platform, await platform.open_event(**TRANSFER_PAYMENT), "Ada")
        importer = StatementImporter(platform)
        assert await results(importer, file.decode(released_guess)) == ["unmatched"]
        assert await platform.documents.document("acme", "bank-payment", released_key)
        (question,) = await importer.questions()
        parts = [{"registration": ada["id"], "amount_minor": 2500}]
        assert (await importer.answer(question, parts=parts)).is_success
        for chosen in ("", encoding, "koi8-u"):
            assert await results(importer, file, chosen) == ["known"]
        assert await importer.questions() == []
        assert await importer.paid(ada) == [2500]


@pytest.mark.parametrize("first_guess", ["cp1252", "cp1251", "mac_greek"])
async def test_only_the_new_row_is_recorded_although_headings_and_names_read_differently(first_guess):
    async with running_platform() as platform:
        ada = await order_by_transfer(platform, await platform.open_event(**TRANSFER_PAYMENT), "Ada")
        importer = StatementImporter(platform)
        heading = "Buchungstag;Begünstigter/Zahlungspflichtiger;Verwendungszweck;Betrag\r\n"
        row = f"11.01.2027;Zoë Löwe;{ada['payment']['reference']};5,00\r\n"
        first = (heading + row * 2).encode("cp1252")
        assert await results(importer, first.decode(first_guess)) == ["recorded"] * 2
        longer = (heading + row * 3).encode("cp1252")
        assert await results(importer, longer, "macintosh") == ["known", "known", "recorded"]
        assert await results(importer, longer) == ["known"] * 3
        assert await importer.paid(ada) == [1500]


@pytest.mark.parametrize("saved_as", ["cp1252", "ascii"])
async def test_copy_with_garbled_names_questions_also_the_payments_without_a_reference(saved_as):
    async with running_platform() as platform:
        ada = await order_by_transfer(platform, await platform.open_event(**TRANSFER_PAYMENT), "Ada")
        importer = StatementImporter(platform)
        file = STATEMENT.format("Žofie Růžičková")
        file += f"2027-01-11;Jiří Dvořák;{ada['payment']['reference']};5,00;EUR\r\n"
        assert await results(importer, file) == ["unmatched", "recorded"]
        copy = (file + "2027-01-11;Eva;Tickets;30,00;EUR\r\n").encode("cp1250").decode(saved_as, "replace")
        report = await importer.import_statement(copy, "?dry_run=true")
        reasons = [payment["reason"] for payment in report["payments"]]
        assert reasons[:2] == ["recorded_before"] * 2
        assert reasons[2] != "recorded_before"
