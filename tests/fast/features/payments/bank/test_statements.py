"""Tests of parsing incoming payments from bank statements in CSV, XLSX, CAMT, MT940 and ZIP format.

A payment's `key` identifies it across repeated imports. A payment reference encodes an event and a ticket
number, so `references` maps event ids to ticket numbers. Amounts are in minor units, and the parser is
limited to 1,000 payments here.
"""

import io
import zipfile
from datetime import date
from types import SimpleNamespace

import msgspec
import pytest

from tests.support.imports.sheets import xlsx
from veltrix.domain.money.payment_reference import event_key, payment_reference
from veltrix.features.payments.bank.statements.reader import (
    ParsedStatement,
    StatementParseParams,
    read_bank_file,
    read_bank_file_columns,
)
from veltrix.foundation.spreadsheets.file_overview import FileOverview

EVENT = "evt_" + "a" * 32
ADA_REFERENCE, BOB_REFERENCE = (
    payment_reference(SimpleNamespace(event=EVENT, items=[SimpleNamespace(number=number)], former_holders=()))
    for number in (1, 2)
)


def run_reader(reader, kind, file, options):
    """Run a file reader and decode its output as `kind`."""
    raw = file.encode() if isinstance(file, str) else file
    params = msgspec.json.encode(StatementParseParams(1_000, **({"events": {EVENT: "EUR"}} | options)))
    output = io.BytesIO()
    reader(io.BytesIO(params + b"\n" + raw), output, "")
    return msgspec.json.decode(output.getvalue(), type=kind)


def payments(file, **options):
    """Return the payments in a file that must parse without faults."""
    statement = run_reader(read_bank_file, ParsedStatement, file, options)
    assert statement.faults == []
    return statement.payments


def amounts(file, **options):
    return [row.amount_minor for row in payments(file, **options)]


def ignored(file):
    """Return the reason for each ignored row."""
    return [row.reason for row in run_reader(read_bank_file, ParsedStatement, file, {}).ignored]


def faults(file, **options):
    """Return the file's fault codes by field."""
    return {
        fault.field: fault.code for fault in run_reader(read_bank_file, ParsedStatement, file, options).faults
    }


SPARKASSE_CSV = (
    '"Auftragskonto";"Buchungstag";"Valutadatum";"Buchungstext";"Verwendungszweck";'
    '"Beguenstigter/Zahlungspflichtiger";"Kontonummer/IBAN";"Betrag";"Waehrung";"Info"\n'
    '"DE1";"04.05.26";"04.05.26";"GUTSCHR. UEBERWEISUNG";"{}";"Zoë Löwe";"DE2";"1.025,00";"EUR";"{}"\n'
)
CAMT = """<?xml version="1.0"?><Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.053.001.{version}">
<BkToCstmrStmt><Stmt><Ntry><Amt Ccy="EUR">1025.00</Amt><CdtDbtInd>{side}</CdtDbtInd>{status}
<BookgDt><Dt>2026-05-04</Dt></BookgDt><AcctSvcrRef>{id}</AcctSvcrRef><NtryDtls><TxDtls>
<RltdPties><Dbtr>{name}</Dbtr><DbtrAcct><Id><IBAN>DE2</IBAN></Id></DbtrAcct></RltdPties>
<RmtInf><Ustrd>{text}</Ustrd></RmtInf></TxDtls></NtryDtls></Ntry></Stmt></BkToCstmrStmt></Document>"""
MT940 = """:20:STARTUMS
:25:10010010/123456
:60F:C260503EUR100,00
:61:2605040504{side}1025,NTRFNONREF//{id}
:86:166?00GUTSCHRIFT?20EREF+NOTPROVIDED?21SVWZ+{text}?31DE2?32Zo? L
?33?we
:62F:C260504EUR1125,00
-
"""


def camt(text=ADA_REFERENCE, side="CRDT", status="BOOK", version="02", booking="X1", name="Zoë Löwe"):
    """A CAMT file with one entry."""
    has_nested_elements = int(version) > 6
    return CAMT.format(
        text=text, side=side, version=version, id=booking,
        status=f"<Sts><Cd>{status}</Cd></Sts>" if has_nested_elements else f"<Sts>{status}</Sts>",
        name=f"<Pty><Nm>{name}</Nm></Pty>" if has_nested_elements else f"<Nm>{name}</Nm>",
    )  # fmt: skip


def mt940(text=ADA_REFERENCE, side="C", booking="X1"):
    """An MT940 file with one payment."""
    return MT940.format(text=text, side=side, id=booking)


def archive(*files):
    """Return a ZIP archive with the metadata files that macOS adds."""
    raw = io.BytesIO()
    with zipfile.ZipFile(raw, "w") as zip_file:
        for number, file in enumerate(files):
            zip_file.writestr(f"statements/{number}.xml", file)
            zip_file.writestr(f"__MACOSX/._{number}.xml", b"\0")
    return raw.getvalue()


def test_a_payment_is_read_in_every_format():
    """The key must survive an added column and re-saving by a spreadsheet program."""
    booked = SPARKASSE_CSV.format(ADA_REFERENCE, "Umsatz gebucht")
    files = [
        booked,
        booked.replace("Umsatz gebucht", "checked by Eve"),
        booked.replace('"\n', '";"seen"\n'),
        booked.replace('"', "").encode("cp1252"),
        booked.replace(";", ",").replace("1.025,00", "1025").encode("utf-16"),
        booked.replace("Zoë Löwe", "ZOE LOEWE"),
        booked.replace("04.05.26", "5/4/2026").replace("1.025,00", "1,025.00"),
        xlsx(
            [
                ["Date", "Purpose", "Amount"],
                [date(2026, 5, 4), f"thanks {ADA_REFERENCE.replace('-', ' ')}", 1025],
            ]
        ),
        *(camt(version=version) for version in ("02", "04", "08", "13")),
        archive(camt(), camt(text=BOB_REFERENCE)),
        mt940(),
        mt940().replace("\n", "\r\n"),
        mt940().replace("\n", "\r"),
        camt().replace("?>", ' encoding="utf-8"?>').encode("utf-16"),
    ]
    rows = [payments(file)[0] for file in files]
    assert {(row.amount_minor, row.currency, tuple(row.references[EVENT])) for row in rows} == {
        (102500, "EUR", (1,))
    }
    assert len({row.key for row in rows[:6]}) == 1
    assert {row.day for row in rows} <= {"2026-05-04", "2026-04-05"}


def test_every_payment_field_affects_the_key():
    changes = [
        ("2026-05-04", "2026-04-05"),
        ("1025.00", "1025.01"),
        ("EUR", "CHF"),
        ("Zoë", "Ada"),
        ("DE2", "DE3"),
    ]
    files = [
        camt(),
        *(camt().replace(*change) for change in changes),
        camt(f"{ADA_REFERENCE} rest"),
        camt(booking="X2"),
    ]
    assert len({payments(file)[0].key for file in files}) == len(files)


def test_an_unrecognized_column_is_in_the_key_if_no_other_names_the_payer():
    """The unrecognized column may contain the payer's name."""
    files = [
        f"Date,Amount,Purpose,Von wem\n2026-05-04,25.00,{ADA_REFERENCE},{name}\n" for name in ("Ada", "Bob")
    ]
    assert len({payments(file)[0].key for file in files}) == 2


def test_references_to_all_events_are_found():
    """Two of the events have the same reference prefix."""
    by_key = {}
    for number in range(10_000):
        twin = f"evt_{number:032x}"
        if (first := by_key.setdefault(event_key(twin), twin)) != twin:
            break
    reference = payment_reference(
        SimpleNamespace(event=twin, items=[SimpleNamespace(number=7)], former_holders=())
    )
    events = dict.fromkeys([EVENT, twin, *by_key.values()], "EUR")
    (row,) = payments(camt(f"{ADA_REFERENCE} {reference} {BOB_REFERENCE}"), events=events)
    assert row.references == {EVENT: [1, 2], first: [7], twin: [7]}
    assert first != twin


def test_identical_rows_get_distinct_stable_keys():
    heading, row, _ = SPARKASSE_CSV.format(ADA_REFERENCE, "").split("\n")
    one_row, two_rows, three_rows = (payments("\n".join([heading, *[row] * count])) for count in (1, 2, 3))
    assert [row.key for row in three_rows][:2] == [row.key for row in two_rows]
    assert [row.key for row in two_rows][:1] == [row.key for row in one_row]
    assert len({row.key for row in three_rows}) == 3


def test_payments_without_a_reference_are_distinguished_by_payer():
    files = [
        SPARKASSE_CSV.format("Hello", ""),
        camt("Hi"),
        camt("Hello you").replace("Zoë Löwe", "LOEWE, ZOE"),
    ]
    assert len({payments(file)[0].sender for file in files}) == 1
    rows = payments(
        "Date,Payer,Text,Amount\n2026-05-04,Ada,Ticket,25\n2026-05-04,Bob,Ticket,25\n2026-05-04,Bob,Hi,25\n"
    )
    assert len({row.key for row in rows}) == 3


def test_payments_that_earlier_releases_recorded_are_recognized():
    """`old_keys` are the keys that release 0.1 gave the booked and the pending row."""
    (row,) = payments(SPARKASSE_CSV.format("K7WMX-3FA9T", "Umsatz gebucht"))
    assert row.old_keys == ["4def1b3ae3140ea54be5ae665ca5209f", "4471fc663f5782e42a0068e93fee8f6f"]


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("Date,Text,Amount (GBP)\n2026-05-04,x,25.00\n", [(2500, "GBP")]),
        ("Datum;Text;Betrag in CHF\n04.05.2026;x;1'250.00\n", [(125000, "CHF")]),
        ("Datum;Zweck;Betrag (€)\n04.05.2026;x;25\n", [(2500, "EUR")]),
        ("Datum;Zweck;Betrag\n04.05.2026;x;25,00 €\n", [(2500, "EUR")]),
        ("Date,Text,Amount,Currency\n2026-05-04,x,25.5,usd\n", [(2550, "USD")]),
        ("Date,Text,Credit,Currency\n2026-05-04,x,1.000,KWD\n", [(1000, "KWD")]),
        ('Date,Text,Amount (JPY)\n2026-05-04,x,"1,250"\n', [(1250, "JPY")]),
        (
            "Date;Libellé;Débit euros;Crédit euros\n04/05/2026;x;;25,00\n04/05/2026;y;30,00;\n",
            [(2500, "EUR")],
        ),
        ("Fecha;Concepto;Importe;Saldo\n04/05/2026;x;25,00;1.000,00\n", [(2500, "EUR")]),
        ("Dato;Tekst;Beløb;Saldo\n04-05-2026;x;25,00;1.000,00\n", [(2500, "EUR")]),
        ("#Data operacji;#Opis operacji;#Kwota;\n2026-05-04;x;25,00 PLN;\n", [(2500, "PLN")]),
        ("Datum;Objem;Měna;Zpráva pro příjemce\n04.05.2026;1 250,00;CZK;x\n", [(125000, "CZK")]),
    ],
)
def test_headings_of_many_countries_are_understood(file, expected):
    for encoding in ("utf-8", "utf-8-sig", "utf-16"):
        rows = payments(file.encode(encoding))
        assert [(row.amount_minor, row.currency) for row in rows] == expected


@pytest.mark.parametrize(
    ("heading", "credit", "debit"),
    [
        (" ", "H", "S"),
        ("D/K", "K", "D"),
        ("Soll/Haben", "Haben", "Soll"),
        ("Af Bij", "Bij", "Af"),
        ("Transaction Type", "Credit", "Debit"),
        ("CdtDbtInd", "CRDT", "DBIT"),
        ("Richtung", "Eingang", "Ausgang"),
        ("Dare/Avere", "Avere", "Dare"),
    ],
)
def test_the_direction_may_have_a_column_of_its_own(heading, credit, debit):
    for rows, expected in (((credit,), [2500]), ((debit,), []), ((debit, credit, debit), [2500])):
        lines = [f"04.05.2026;x;25,00;{direction}" for direction in rows]
        assert amounts("\n".join([f"Datum;Zweck;Betrag;{heading}", *lines])) == expected


def test_a_letter_in_another_column_is_no_direction():
    """The letter D can be a country code as well as the abbreviation of "debit"."""
    assert amounts("Datum;Zweck;Betrag;Land\n04.05.2026;x;25,00;D\n") == [2500]


@pytest.mark.parametrize(
    ("row", "reason"),
    [
        ("04.05.2026;x;25,00;Umsatz vorgemerkt", "not_booked"),
        ("04.05.2026;x;25,00;Vorgemerkt", "not_booked"),
        ("04.05.2026;x;25,00;PENDING", "not_booked"),
        ("04.05.2026;x;25,00;REVERTED", "not_booked"),
        ("04.05.2026;x;25,00;geplant", "not_booked"),
        ("Reserverat;x;25,00;", "not_booked"),
        ("offen;x;25,00;", "not_booked"),
        ("04.05.2026;x;-25,00;Gebucht", "outgoing"),
        ("04.05.2026;x;25,00-;Gebucht", "outgoing"),
        ("04.05.2026;x;25,00 S;Gebucht", "outgoing"),
        ("04.05.2026;x;0,00;Gebucht", "no_payment"),
        ("04.05.2026;Anfangssaldo;25,00;", "no_payment"),
        ("Ende der Liste;;;", "no_payment"),
        ("04.05.2026;x;#WERT!;Gebucht", "unreadable"),
        ("04.05.2026;x;;Gebucht", "unreadable"),
    ],
)
def test_rows_other_than_booked_credits_are_ignored_with_a_reason(row, reason):
    file = f"Datum;Zweck;Betrag;Status\n{row}\n04.05.2026;pending;30,00;Gebucht\n\n04.05.2026;y;31,00;\n"
    assert (amounts(file), ignored(file)) == ([3000, 3100], [reason])


@pytest.mark.parametrize(
    ("written", "minor"),
    [
        (("1.250", "7,50"), [125000, 750]),
        (("1,250", "7.50"), [125000, 750]),
        (("25.000", "1250.000"), [2500, 125000]),
        (("25.000", "0.500"), [2500, 50]),
        (("25", "30"), [2500, 3000]),
    ],
)
def test_decimal_separator_is_inferred_from_all_rows(written, minor):
    assert (
        amounts("\n".join(["Datum;Zweck;Betrag", *(f"04.05.2026;x;{amount}" for amount in written)])) == minor
    )


def test_ambiguous_decimal_separator_must_be_specified():
    file = "Datum;Zweck;Betrag\n04.05.2026;x;1.250\n"
    assert faults(file) == {"/decimal": "two_readings"}
    assert [amounts(file, decimal=sign) for sign in (".", ",")] == [[125], [125000]]


def test_unrecognized_columns_can_be_mapped_manually():
    file = "A1,B1,C1,D1\n2026-05-04,25.00,99.00,Ada\n"
    assert faults(file) == {"/amount": "no_amounts"}
    overview = run_reader(read_bank_file_columns, FileOverview, file, {})
    assert [(column.column, column.samples[:1]) for column in overview.columns][1:3] == [
        ("B", ["B1"]),
        ("C", ["C1"]),
    ]
    assert amounts(file, columns={"A": "day", "B": "amount", "D": "payer"}) == [2500]


def test_unambiguous_file_without_headings_is_read():
    assert amounts("04.05.2026;Thanks;04.05.2026;25,00;EUR\n05.05.2026;Rent;05.05.2026;-900,00;EUR\n") == [
        2500
    ]
    assert amounts("04.05.2026;Thanks;;25,00\n05.05.2026;Rent;-900,00;\n") == [2500]


def test_unknown_headings_are_inferred_from_cells_if_amounts_are_signed():
    heading = "Ημερομηνία;Περιγραφή;Ποσό"
    rows = ("04/05/2026;x;25,00", "05/05/2026;y;-30,00")
    assert amounts("\n".join((heading, *rows))) == [2500]
    rows = ("04/05/2026;x;25,00;Π", "05/05/2026;y;30,00;Χ", "05/05/2026;z;30,00;Χ")
    file = "\n".join((f"{heading};Χ/Π", *rows))
    assert faults(file) == {"/amount": "no_amounts"}
    chosen = {"A": "day", "B": "text", "C": "amount", "D": "direction"}
    assert faults(file, columns=chosen) == {"/direction": "unknown_direction"}


def test_unescaped_quotes_do_not_break_later_rows():
    """Some banks do not double the quotation marks inside a field."""
    file = '"Date","Text","Amount"\n"2026-05-04","The "Inn", London","25.00"\n"2026-05-04","x","30.00"\n'
    assert amounts(file)[-1] == 3000


@pytest.mark.parametrize(
    ("file", "reasons"),
    [
        (camt(side="DBIT"), ["outgoing"]),
        (camt(status="PDNG"), ["not_booked"]),
        (camt(status="PDNG", version="08"), ["not_booked"]),
        (camt().replace("</CdtDbtInd>", "</CdtDbtInd><RvslInd>true</RvslInd>"), ["reversal"]),
        (camt().replace("053", "052").replace("Stmt", "Rpt"), []),
        (camt().replace("1025.00", "0.00"), ["no_payment"]),
        (camt().replace("1025.00", "NaN"), ["unreadable"]),
        (mt940(side="D"), ["outgoing"]),
        (mt940(side="RC"), ["outgoing"]),
        (mt940(side="RD"), ["reversal"]),
        (mt940(side="EC"), ["not_booked"]),
        (mt940(side="?"), ["unreadable"]),
        (mt940(side="CR"), []),
    ],
)
def test_only_booked_credits_count_in_camt_and_mt940(file, reasons):
    assert (len(payments(file)), ignored(file)) == (1 - len(reasons), reasons)


def test_payment_with_an_invalid_date_is_kept_without_a_day():
    assert [row.day for row in payments(camt().replace("2026-05-04", "2026-13-45"))] == [""]


def test_batch_entry_yields_one_payment_per_transfer():
    part = "<TxDtls><Amt Ccy='EUR'>{}</Amt><RmtInf><Ustrd>{}</Ustrd></RmtInf></TxDtls>"
    head, _, rest = camt().partition("<TxDtls>")
    tail = rest.partition("</TxDtls>")[2]
    rows = payments(head + part.format("25.00", ADA_REFERENCE) + part.format("1000.00", BOB_REFERENCE) + tail)
    assert [(row.amount_minor, row.references[EVENT]) for row in rows] == [(2500, [1]), (100000, [2])]


@pytest.mark.parametrize(
    "file",
    [
        '<?xml version="1.0"?><!DOCTYPE a [<!ENTITY b "c">]><Document>&b;</Document>',
        "<html><body>Please sign in</body></html>",
        camt()[:-20],
        b"%PDF-1.7",
        b"PK\x03\x04 broken",
        archive(),
        "",
        "\n \n",
    ],
)
def test_invalid_file_is_refused_as_no_bank_file(file):
    assert faults(file) == {"": "no_bank_file"}


def test_too_many_payments_are_refused_in_every_format():
    entry = camt()[camt().index("<Ntry>") : camt().index("</Stmt>")]
    many = "".join(entry.replace("1025.00", str(number)) for number in range(1, 1_100))
    line = ":61:2605040504C{},NTRFNONREF\n"
    for file in (
        camt().replace(entry, many),
        mt940().replace(":62F", "".join(line.format(number) for number in range(1, 1_100)) + ":62F"),
        "Date,Text,Amount\n" + "".join(f"2026-05-04,x,{number}.00\n" for number in range(1, 1_100)),
    ):
        assert faults(file) == {"": "too_many"}


@pytest.mark.parametrize(("heading", "account"), [("Name,IBAN", "DE2"), ("IBAN,Payer IBAN", "FR1")])
def test_a_column_named_iban_is_the_payers_account(heading, account):
    """If there is also an explicit payer column, "IBAN" is the organizer's own account."""
    row = "Ada,DE2" if heading.startswith("Name") else "DE2,FR1"
    (payment,) = payments(f"Date,Amount,Purpose,{heading}\n2026-05-04,25.00,x,{row}\n")
    assert payment.account == account
