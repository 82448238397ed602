"""Incoming payments in files of banks, as banks deliver them and programs save them."""

import io
import zipfile
from datetime import date
from types import SimpleNamespace

import msgspec
import pytest

from tests.support.imports.sheets import xlsx
from veltrix.domain.money.payment_reference import event_key, payment_reference
from veltrix.payments.bank.statements.reader import (
    ParsedStatement,
    StatementParseParams,
    read_bank_file,
    read_bank_file_columns,
)
from veltrix.spreadsheets.reader_protocol import FileOverview

EVENT = "evt_" + "a" * 32
ADA, BOB = (
    payment_reference(SimpleNamespace(event=EVENT, seats=[SimpleNamespace(number=number)], former_holders=()))
    for number in (1, 2)
)


def asked(reader, kind, file, options):
    """The answer of a reader."""
    raw = file.encode() if isinstance(file, str) else file
    order = msgspec.json.encode(StatementParseParams(1_000, **({"events": {EVENT: "EUR"}} | options)))
    output = io.BytesIO()
    reader(io.BytesIO(order + b"\n" + raw), output, "")
    return msgspec.json.decode(output.getvalue(), type=kind)


def payments(file, **options):
    """The payments in a file, which has no faults."""
    found = asked(read_bank_file, ParsedStatement, file, options)
    assert found.faults == []
    return found.payments


def amounts(file, **options):
    """The amounts of the payments in a file."""
    return [row.amount_minor for row in payments(file, **options)]


def ignored(file):
    """Why the other rows of a file are no payments."""
    return [row.reason for row in asked(read_bank_file, ParsedStatement, file, {}).ignored]


def faults(file, **options):
    """What is wrong with a file, by field."""
    return {fault.field: fault.code for fault in asked(read_bank_file, ParsedStatement, file, options).faults}


SPARKASSE = (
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


def camt(text=ADA, side="CRDT", status="BOOK", version="02", booking="X1", name="Zoë Löwe"):
    """A CAMT file with one entry."""
    new = int(version) > 6
    return CAMT.format(
        text=text, side=side, version=version, id=booking,
        status=f"<Sts><Cd>{status}</Cd></Sts>" if new else f"<Sts>{status}</Sts>",
        name=f"<Pty><Nm>{name}</Nm></Pty>" if new else f"<Nm>{name}</Nm>",
    )  # fmt: skip


def mt940(text=ADA, side="C", booking="X1"):
    """An MT940 file with one payment."""
    return MT940.format(text=text, side=side, id=booking)


def archive(*files):
    """A ZIP archive, as macOS makes it."""
    raw = io.BytesIO()
    with zipfile.ZipFile(raw, "w") as made:
        for number, file in enumerate(files):
            made.writestr(f"statements/{number}.xml", file)
            made.writestr(f"__MACOSX/._{number}.xml", b"\0")
    return raw.getvalue()


def test_a_payment_is_read_in_every_format():
    """It keeps its key with a column added, and when a spreadsheet saves it."""
    booked = SPARKASSE.format(ADA, "Umsatz gebucht")
    files = [
        booked,
        booked.replace("Umsatz gebucht", "checked by Eve"),
        booked.replace('"\n', '";"seen"\n'),
        booked.replace('"', "").encode("cp1252"),
        booked.replace(";", ",").replace("1.025,00", "1025").encode("utf-16"),
        booked.replace("Zoë Löwe", "ZOE LOEWE"),
        booked.replace("04.05.26", "5/4/2026").replace("1.025,00", "1,025.00"),
        xlsx([["Date", "Purpose", "Amount"], [date(2026, 5, 4), f"thanks {ADA.replace('-', ' ')}", 1025]]),
        *(camt(version=version) for version in ("02", "04", "08", "13")),
        archive(camt(), camt(text=BOB)),
        mt940(),
        mt940().replace("\n", "\r\n"),
        mt940().replace("\n", "\r"),
        camt().replace("?>", ' encoding="utf-8"?>').encode("utf-16"),
    ]
    found = [payments(file)[0] for file in files]
    assert {(row.amount_minor, row.currency, tuple(row.references[EVENT])) for row in found} == {
        (102500, "EUR", (1,))
    }
    assert len({row.key for row in found[:6]}) == 1
    assert {row.day for row in found} <= {"2026-05-04", "2026-04-05"}


def test_everything_that_a_row_says_is_in_its_key():
    """Day, amount, currency, name, account, text and the bank's id."""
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
        camt(f"{ADA} rest"),
        camt(booking="X2"),
    ]
    assert len({payments(file)[0].key for file in files}) == len(files)


def test_an_unrecognized_column_is_in_the_key_if_no_other_names_the_payer():
    """It may be the one with the names."""
    files = [f"Date,Amount,Purpose,Von wem\n2026-05-04,25.00,{ADA},{name}\n" for name in ("Ada", "Bob")]
    assert len({payments(file)[0].key for file in files}) == 2


def test_references_to_all_events_are_found():
    """Also to two events whose references begin alike."""
    by_key = {}
    for number in range(10_000):
        twin = f"evt_{number:032x}"
        if (first := by_key.setdefault(event_key(twin), twin)) != twin:
            break
    reference = payment_reference(
        SimpleNamespace(event=twin, seats=[SimpleNamespace(number=7)], former_holders=())
    )
    events = dict.fromkeys([EVENT, twin, *by_key.values()], "EUR")
    (row,) = payments(camt(f"{ADA} {reference} {BOB}"), events=events)
    assert row.references == {EVENT: [1, 2], first: [7], twin: [7]}
    assert first != twin


def test_equal_payments_in_one_file_are_told_apart():
    """Each is one payment, also when the file comes again with others."""
    heading, row, _ = SPARKASSE.format(ADA, "").split("\n")
    one, two, three = (payments("\n".join([heading, *[row] * count])) for count in (1, 2, 3))
    assert [row.key for row in three][:2] == [row.key for row in two]
    assert [row.key for row in two][:1] == [row.key for row in one]
    assert len({row.key for row in three}) == 3


def test_payments_without_a_reference_are_known_by_their_payer():
    """Two people who forget it on the same day are two payments. The sender is the same in every format."""
    files = [SPARKASSE.format("Hello", ""), camt("Hi"), camt("Hello you").replace("Zoë Löwe", "LOEWE, ZOE")]
    assert len({payments(file)[0].sender for file in files}) == 1
    rows = payments(
        "Date,Payer,Text,Amount\n2026-05-04,Ada,Ticket,25\n2026-05-04,Bob,Ticket,25\n2026-05-04,Bob,Hi,25\n"
    )
    assert len({row.key for row in rows}) == 3


def test_payments_that_earlier_releases_recorded_are_recognized():
    """By the identities that 0.1 gave them, booked or still pending."""
    (row,) = payments(SPARKASSE.format("K7WMX-3FA9T", "Umsatz gebucht"))
    assert row.old_keys == ["4def1b3ae3140ea54be5ae665ca5209f", "4471fc663f5782e42a0068e93fee8f6f"]


@pytest.mark.parametrize(
    ("file", "found"),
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
def test_headings_of_many_countries_are_understood(file, found):
    """With their currencies and decimals."""
    for encoding in ("utf-8", "utf-8-sig", "utf-16"):
        rows = payments(file.encode(encoding))
        assert [(row.amount_minor, row.currency) for row in rows] == found


@pytest.mark.parametrize(
    ("heading", "came", "went"),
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
def test_the_direction_may_have_a_column_of_its_own(heading, came, went):
    """Refunds and other debits are no payments."""
    for rows, found in (((came,), [2500]), ((went,), []), ((went, came, went), [2500])):
        lines = [f"04.05.2026;x;25,00;{each}" for each in rows]
        assert amounts("\n".join([f"Datum;Zweck;Betrag;{heading}", *lines])) == found


def test_a_letter_in_another_column_is_no_direction():
    """D may be a country."""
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
def test_what_has_not_arrived_is_reported_as_no_payment(row, reason):
    """Pending, reverted and planned money, debits, balances and broken amounts; the rows after it count."""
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
def test_all_rows_decide_about_the_decimal_sign(written, minor):
    """Also about amounts with three decimals."""
    assert amounts("\n".join(["Datum;Zweck;Betrag", *(f"04.05.2026;x;{each}" for each in written)])) == minor


def test_what_no_row_decides_is_asked():
    """1.250 alone may be both; then somebody says it."""
    file = "Datum;Zweck;Betrag\n04.05.2026;x;1.250\n"
    assert faults(file) == {"/decimal": "two_readings"}
    assert [amounts(file, decimal=sign) for sign in (".", ",")] == [[125], [125000]]


def test_columns_can_be_chosen():
    """Where the headings say nothing, the cells are shown, and somebody says what they are."""
    file = "A1,B1,C1,D1\n2026-05-04,25.00,99.00,Ada\n"
    assert faults(file) == {"/amount": "no_amounts"}
    seen = asked(read_bank_file_columns, FileOverview, file, {})
    assert [(each.column, each.samples[:1]) for each in seen.columns][1:3] == [("B", ["B1"]), ("C", ["C1"])]
    assert amounts(file, columns={"A": "day", "B": "amount", "D": "payer"}) == [2500]


def test_a_file_without_headings_is_read_if_it_is_clear():
    """With one column of amounts, or one for each direction."""
    assert amounts("04.05.2026;Thanks;04.05.2026;25,00;EUR\n05.05.2026;Rent;05.05.2026;-900,00;EUR\n") == [
        2500
    ]
    assert amounts("04.05.2026;Thanks;;25,00\n05.05.2026;Rent;-900,00;\n") == [2500]


def test_headings_in_an_unknown_language_are_no_obstacle():
    """If the cells say what the columns are. Without signs, the direction is asked for."""
    heading = "Ημερομηνία;Περιγραφή;Ποσό"
    rows = ("04/05/2026;x;25,00", "05/05/2026;y;-30,00")
    assert amounts("\n".join((heading, *rows))) == [2500]
    rows = ("04/05/2026;x;25,00;Π", "05/05/2026;y;30,00;Χ", "05/05/2026;z;30,00;Χ")
    file = "\n".join((f"{heading};Χ/Π", *rows))
    assert faults(file) == {"/amount": "no_amounts"}
    chosen = {"A": "day", "B": "text", "C": "amount", "D": "direction"}
    assert faults(file, columns=chosen) == {"/direction": "unknown_direction"}


def test_lines_with_single_quotation_marks_are_read():
    """Some banks do not double those inside a text."""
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
def test_only_booked_credits_of_statements_count(file, reasons):
    """In CAMT and MT940. All others are reported."""
    assert (len(payments(file)), ignored(file)) == (1 - len(reasons), reasons)


def test_a_day_that_does_not_exist_is_left_out():
    """The payment still counts."""
    assert [row.day for row in payments(camt().replace("2026-05-04", "2026-13-45"))] == [""]


def test_each_transfer_of_a_collective_entry_counts():
    """With its own amount, text and payer."""
    part = "<TxDtls><Amt Ccy='EUR'>{}</Amt><RmtInf><Ustrd>{}</Ustrd></RmtInf></TxDtls>"
    head, _, rest = camt().partition("<TxDtls>")
    tail = rest.partition("</TxDtls>")[2]
    rows = payments(head + part.format("25.00", ADA) + part.format("1000.00", BOB) + tail)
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
def test_what_is_no_bank_file_is_refused(file):
    """With a reason, and never an error of the reader."""
    assert faults(file) == {"": "no_bank_file"}


def test_a_file_has_a_limit():
    """In every format."""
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
    """Refunds go there. Beside a column that surely is the payer's, it is the organizer's own."""
    row = "Ada,DE2" if heading.startswith("Name") else "DE2,FR1"
    (found,) = payments(f"Date,Amount,Purpose,{heading}\n2026-05-04,25.00,x,{row}\n")
    assert found.account == account
