"""Tests that bank statement imports never mistake the organizer's IBAN for the payer's, and report every row.

The payer's IBAN matters because refunds are sent to it, in a SEPA refund file. The samples imitate banks'
CSV, CAMT and MT940 exports. `OWN_IBAN` is the account in the default event settings.
"""

import io
import random

import msgspec
import pytest

from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.transfers import OWN_IBAN, TRANSFER_PAYMENT
from tests.support.platform import running_platform
from veltrix.features.payments.bank.refund_account_store import BankAccount
from veltrix.features.payments.bank.statements.reader import (
    ParsedStatement,
    StatementParseParams,
    read_bank_file,
)

STATEMENT_OWNER_IBAN, SECOND_IBAN = "AT611904300234573201", "NL91ABNA0417164300"
CAMT = """<Document><BkToCstmrStmt><Stmt><Acct><Id><IBAN>{own}</IBAN></Id></Acct>
<Ntry><Amt Ccy="EUR">25.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><BookgDt><Dt>{day}</Dt></BookgDt><NtryDtls><TxDtls>
<RltdPties><Dbtr><Nm>Ina</Nm></Dbtr><DbtrAcct><Id><IBAN>{payer}</IBAN></Id></DbtrAcct></RltdPties>
</TxDtls></NtryDtls></Ntry></Stmt></BkToCstmrStmt></Document>"""
MT940 = ":20:X\n:25:{own}\n:60F:C260503EUR1,00\n:61:{day}C25,NTRFNONREF\n:86:166?20Ticket?31{payer}?32Ina\n"


def parse(file):
    output = io.BytesIO()
    params = msgspec.json.encode(StatementParseParams(1_000))
    read_bank_file(io.BytesIO(params + b"\n" + file.encode()), output, "")
    statement = msgspec.json.decode(output.getvalue(), type=ParsedStatement)
    assert statement.faults == []
    return statement


@pytest.mark.parametrize(
    "file",
    [
        f"IBAN;Auszugsnummer;Buchungsdatum;Betrag;Umsatztext\n{STATEMENT_OWNER_IBAN};12;2026-12-04;25,00;Ina",
        f"IBAN;Booked At;Text;Credit/Debit Amount;Balance\n{STATEMENT_OWNER_IBAN};2026-12-04;Ina;25.00;99.00",
        f"Datum;IBAN;Betrag;Buchungstext\n04.12.2026;{STATEMENT_OWNER_IBAN};25,00;Ina",
        f"IBAN;Datum;Auftraggeber;Betrag\n{STATEMENT_OWNER_IBAN};04.12.2026;Ina;25,00",
        f"Datum;Name;IBAN;Betrag\n04.12.2026;Ina;{STATEMENT_OWNER_IBAN};25,00\n04.12.2026;Tom;{STATEMENT_OWNER_IBAN};-9,00",
        f"{STATEMENT_OWNER_IBAN};Gutschrift Ina;04.12.2026;04.12.2026;+25,00;EUR",
        f"04.12.2026;{STATEMENT_OWNER_IBAN};Gutschrift Ina;+25,00",
        "Konto:;Verein AT61 1904 3002 3457 3201 "
        f"EUR\n\nDatum;Name;IBAN;Betrag\n04.12.2026;Ina;{STATEMENT_OWNER_IBAN};25,00",
        "Eigene IBAN;Buchungsdatum;Partnername;Partner "
        f"IBAN;Betrag\n{STATEMENT_OWNER_IBAN};04.12.2026;Kasse;{STATEMENT_OWNER_IBAN};25,00",
        "IBAN/BBAN,Datum,Bedrag,Tegenrekening "
        f"IBAN/BBAN,Naam\n{SECOND_IBAN},2026-12-04,25.00,{SECOND_IBAN},Kas",
        CAMT.format(own=STATEMENT_OWNER_IBAN, payer=STATEMENT_OWNER_IBAN, day="2026-12-04"),
        MT940.format(own=f"{STATEMENT_OWNER_IBAN}EUR", payer=STATEMENT_OWNER_IBAN, day="261204"),
        MT940.format(own=f"BKAUATWW/{STATEMENT_OWNER_IBAN}", payer=STATEMENT_OWNER_IBAN, day="261204"),
        MT940.format(own="37040044/532013000", payer=IBAN, day="261204"),
    ],
)
def test_the_account_of_a_statement_is_not_the_payers(file):
    assert [payment.account for payment in parse(file).payments] == [""]


@pytest.mark.parametrize(
    "file",
    [
        f"Konto;{STATEMENT_OWNER_IBAN}\n\nDatum;Name;IBAN;Betrag\n04.12.2026;Ina;{IBAN};25,00",
        f"IBAN;Datum;Name;Gegenkonto;Betrag\n{STATEMENT_OWNER_IBAN};04.12.2026;Ina;{IBAN};25,00",
        f"IBAN;Name;Datum;Betrag\n{IBAN};Ina;04.12.2026;25,00\n{SECOND_IBAN};Tom;04.12.2026;9,00",
        f"{STATEMENT_OWNER_IBAN};04.12.2026;+25,00;{IBAN};Ina\n{STATEMENT_OWNER_IBAN};04.12.2026;-9,00;{SECOND_IBAN};Tom",
        CAMT.format(own=STATEMENT_OWNER_IBAN, payer=IBAN, day="2026-12-04"),
        MT940.format(own=STATEMENT_OWNER_IBAN, payer=IBAN, day="261204"),
    ],
)
def test_the_payers_account_is_kept(file):
    assert parse(file).payments[0].account == IBAN


@pytest.mark.parametrize("own", [OWN_IBAN, SECOND_IBAN])
@pytest.mark.parametrize("is_stored", [False, True])
async def test_no_refund_goes_to_an_account_of_the_organizer(own, is_stored):
    """This covers the accounts of all events, even if an earlier release stored one as the payer's."""
    async with running_platform() as platform:
        transfer = TRANSFER_PAYMENT["payment"]["transfer"] | {"iban": SECOND_IBAN}
        await platform.open_event(slug="second", payment={"transfer": transfer})
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", "" if is_stored else own)
        if is_stored:
            await store_legacy_account(platform, ada, BankAccount("Ada", own), entered=False)
        await refund_client.refund(ada)
        (refund,) = await refund_client.refunds()
        assert (refund["account"], refund["obstacle"]) == (None, "no_account")
        assert (await refund_client.create_file())["type"].endswith("no_refund_by_file")


async def store_legacy_account(platform, registration_view, account, *, entered):
    """Store a refund account as release 0.7.0 did. `entered` means typed in, not read from a statement."""
    registration = await platform.ledger.registration(registration_view["id"])
    accounts = platform.service.foundation.stores.accounts_by_registration
    await accounts.save("acme", registration, account, platform.clock.now_ms(), entered=entered)


async def test_the_account_that_pays_a_refund_cannot_receive_it():
    """Buyers sometimes copy the organizer's IBAN from the payment instructions."""
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada")
        await refund_client.refund(ada)
        response = await platform.organizer.put(
            f"/v1/registrations/{ada['id']}/refund-account", json={"account_holder": "Ada", "iban": OWN_IBAN}
        )
        assert response.status_code == 422
        assert "organizer" in response.text
        await store_legacy_account(platform, ada, BankAccount("Ada", OWN_IBAN), entered=True)
        assert [refund["obstacle"] for refund in await refund_client.refunds()] == ["own_account"]
        assert (await refund_client.create_file())["type"].endswith("no_refund_by_file")


async def test_a_file_is_outdated_once_it_would_pay_an_account_from_itself():
    """The event's account can change while a file is open."""
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        await refund_client.refund(await refund_client.create_paid_order("Ada", IBAN))
        file = await refund_client.create_file()
        patch = {"payment": {"transfer": TRANSFER_PAYMENT["payment"]["transfer"] | {"iban": IBAN}}}
        assert (await platform.organizer.patch(refund_client.path, json=patch)).is_success
        response = await platform.organizer.get(f"{refund_client.path}/refund-files/{file['id']}")
        assert response.json()["type"].endswith("refund_file_outdated")


@pytest.mark.parametrize("seed", range(20))
def test_every_row_becomes_a_payment_or_is_ignored_with_a_reason(seed):
    choose = random.Random(seed).choice
    bad_amounts = ["about 25.00", "#VALUE!", "", "25.00?", "n/a"]
    bad_days = ["2026-13-45", "####", "soon"]
    rows = [("2026-12-04", f"{number}.50") for number in range(1, 21)]
    rows += [(choose(["2026-12-04", *bad_days]), choose(["7.00", "-7.00", *bad_amounts])) for _ in range(9)]
    random.Random(seed).shuffle(rows)
    lines = [f"{day},Payer {number},Ticket,{amount}" for number, (day, amount) in enumerate(rows)]
    statement = parse("\n".join(["Date,Name,Reference,Amount", *lines]))
    numbered = dict(enumerate(rows, 2))
    assert sorted(row.row for row in [*statement.payments, *statement.ignored]) == list(numbered)
    assert {row.row for row in statement.ignored if row.reason == "unreadable"} == {
        number for number, (_, amount) in numbered.items() if amount in bad_amounts
    }
    assert {payment.row: payment.unreadable_day for payment in statement.payments} == {
        number: day if day in bad_days else ""
        for number, (day, amount) in numbered.items()
        if amount not in [*bad_amounts, "-7.00"]
    }


def test_rows_of_an_earlier_table_are_reported_as_unreadable():
    """Some banks put the tables of several accounts into one file."""
    statement = parse(
        "Datum;Text;Betrag\n03.12.2026;Ina;25,00\n\nDatum;Name;Text;Betrag\n04.12.2026;Tom;Ticket;9,00\n"
    )
    assert [payment.row for payment in statement.payments] == [5]
    assert [(row.row, row.reason) for row in statement.ignored] == [(2, "unreadable")]


def test_payment_with_an_unreadable_date_is_kept_in_camt_and_mt940():
    for file in (CAMT, MT940):
        (payment,) = parse(file.format(own=STATEMENT_OWNER_IBAN, payer=IBAN, day="261345")).payments
        assert (payment.day, payment.unreadable_day) == ("", "261345")


async def test_the_report_names_unreadable_amounts_and_dates():
    async with running_platform() as platform:
        event = await platform.open_event(**TRANSFER_PAYMENT)
        rows = ["2026-12-04,Ina,about 25.00", "2026-12-04,Tom,9.00", "####,Eva,8.00"]
        response = await platform.organizer.post(
            f"/v1/bank-statements?event={event}&dry_run=true",
            content="\n".join(["Date,Name,Amount", *rows]).encode(),
            headers={"content-type": "text/csv"},
        )
        report = response.json()
        assert [(row["row"], row["reason"]) for row in report["ignored"]] == [(2, "unreadable")]
        assert [(row["row"], row.get("unreadable_day")) for row in report["payments"]] == [
            (3, None),
            (4, "####"),
        ]
