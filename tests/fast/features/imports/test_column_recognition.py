"""Tests that an attendee import recognizes columns by their headings and values, and warns about unused ones.

Tables are written compactly, with `|` between rows and `;` between cells, in English, German and French. A
row's `arrangement` says why no payment is collected now: it is free, was paid elsewhere or will be paid
later.
"""

from __future__ import annotations

import json
from io import BytesIO
from random import Random

import msgspec
import pytest

from tests.support.imports.files import preview, report_of
from tests.support.imports.sheets import delimited
from tests.support.platform import running_platform
from veltrix.features.imports.parsing.list_reader import inspect_import_file, read_import_file
from veltrix.features.imports.parsing.reader_protocol import ParsedRow, ReadOptions
from veltrix.foundation.spreadsheets.file_overview import FileOverview

pytestmark = pytest.mark.extended

INA, TOM = ("Ina Berg", "ina@example.org"), ("Tom Wolf", "tom@example.org")


def run_task(task, rows, **options):
    """Run a file-parsing function on the rows as CSV, and return the JSON lines that it writes."""
    options = ReadOptions(
        {"std": ["Regular"], "low": ["Ermäßigt"]}, [], rows_max=100, ticket_type="std", **options
    )
    output = BytesIO()
    task(BytesIO(msgspec.json.encode(options) + b"\n" + delimited(rows).encode()), output, "")
    return output.getvalue().splitlines()


def parsed_rows(rows):
    """Parse the rows with the automatically suggested column mapping."""
    overview = msgspec.json.decode(run_task(inspect_import_file, rows)[0], type=FileOverview)
    columns = {column.column: column.field for column in overview.columns if column.field}
    lines = run_task(read_import_file, rows, columns=columns, tickets_max=10)[1:]
    return [msgspec.json.decode(line, type=ParsedRow) for line in lines]


def imported_people(rows):
    """Return the name, e-mail address and ticket count of each importable row."""
    parsed = parsed_rows(rows)
    bodies = [json.loads(bytes(row.body)) for row in parsed if not row.left_out and not row.faults]
    return [(body["contact"]["name"], body["contact"]["email"], len(body["seats"])) for body in bodies]


def parse_table(text):
    """Split a compact table, in which `|` separates rows and `;` separates cells."""
    return [line.split(";") for line in text.split("|")]


TABLES_OF_INA_AND_TOM = [
    "First name;Last name;Email|Ina;Berg;ina@example.org|Tom;Wolf;tom@example.org",
    "Name;Vorname;E-Mail|Berg;Ina;ina@example.org|Wolf;Tom;tom@example.org",
    "Email;Name;Your first name;Your last name;Email2|anonymous;;Ina;Berg;ina@example.org|"
    "anonymous;;Tom;Wolf;tom@example.org",
    "Name;Last;Email|Ina;Berg;ina@example.org ::: berg@example.com|Tom;Wolf;tom@example.org",
    "Nom;Courriel|Ina Berg;ina@example.org|Tom Wolf;tom@example.org",
    "Teilnehmer;E-Mail|Ina Berg;ina@example.org|Tom Wolf;tom@example.org",
    "What is your name?;Where can we reach you?|Ina Berg;ina@example.org|Tom Wolf;tom@example.org",
]
OTHER_HEADINGS = [
    "Guest",
    "Gast",
    "Gäste",
    "Guest name",
    "Participant #",
    "Teilnehmer-Nr.",
    "Variante",
    "Ort",
    "Company name",
    "Name des Vereins",
    "Will you attend the dinner?",
    "Newsletter",
    "Alter der Kinder",
    "Bemerkung",
    "Table",
]
OTHER_CELLS = [("ja", "nein"), ("Yes", ""), ("2", "1"), ("Ermäßigt", "Normal"), ("Kai Wolf", "Eva Lind")]


@pytest.mark.parametrize("seed", range(3))
def test_unrelated_columns_never_change_who_is_imported(seed):
    random = Random(seed)
    for _ in range(100):
        rows = parse_table(random.choice(TABLES_OF_INA_AND_TOM))
        for heading in random.sample(OTHER_HEADINGS, random.randint(1, 4)):
            index = random.randint(0, len(rows[0]))
            for row, cell in zip(rows, (heading, *random.choice(OTHER_CELLS)), strict=True):
                row.insert(index, cell)
        assert [person[:2] for person in imported_people(rows)] == [INA, TOM], rows


CANCELLATION_HEADINGS = (
    "Cancelled on;Canceled at;Cancellation;Cancellation date;Date of cancellation;Abgemeldet am;Abmeldung;"
    "Abmeldedatum;Storniert am;Stornierung;Stornodatum;Abgesagt am;Annulé le;Annulée le;Date d’annulation"
)
PAYMENT_HEADINGS = (
    "Paid at;Payment date;Date paid;Gezahlt am;Zahlungsdatum;Beitrag bezahlt am;Réglé le;Date de paiement"
)
LOOKALIKE_HEADINGS = (
    "Stornofrist;Cancellation deadline;Cancel by;Zahlungsziel;Payment due;To be paid;Geburtsdatum"
)
AFFIRMATIVE_CELLS = ["1.12.2026", "2026-12-01", "01/12/2026", "1 Dec 2026", "x", "oui"]
PAYMENT_CELLS = [
    *AFFIRMATIVE_CELLS,
    "bar 12.11.",
    "cash",
    "chèque le 12/11",
    "Überweisung am 3.5.2026",
    "ja, 12.11.",
]


@pytest.mark.parametrize("seed", range(3))
def test_cancellation_and_payment_columns_are_recognized_in_any_wording(seed):
    """The lists include a title row, lookalike deadline columns and two cancellation columns."""
    random = Random(seed)
    for _ in range(60):
        first, second = random.sample(CANCELLATION_HEADINGS.split(";"), 2)
        address = random.choice(["E-Mail", "Mail privat", "Work email", "Courriel perso", "Erreichbar"])
        columns = [
            ["Name", "Ina Berg", "Tom Wolf", "Eva Lind", "Kai Ott"],
            [address, *(f"{name}@example.org" for name in ("ina", "tom", "eva", "kai"))],
            [first, random.choice(["", "nein", "-"]), "", random.choice(AFFIRMATIVE_CELLS), ""],
            [second, "", "", "", random.choice(AFFIRMATIVE_CELLS)],
            [
                random.choice(PAYMENT_HEADINGS.split(";")),
                random.choice(PAYMENT_CELLS),
                "",
                random.choice(PAYMENT_CELLS),
                "",
            ],
            [random.choice(LOOKALIKE_HEADINGS.split(";")), *["1.11.2026"] * 4],
        ]
        random.shuffle(columns)
        rows = [["Chortag 2027", *[""] * 5]] * random.randint(0, 1) + list(
            map(list, zip(*columns, strict=True))
        )
        outcomes = ["left out" if row.left_out else row.arrangement for row in parsed_rows(rows)]
        assert outcomes == ["paid_elsewhere", None, "left out", "left out"], rows


@pytest.mark.parametrize(
    ("column", "tickets"),
    [
        ("Karte|Vollzahler|ermäßigt", ["Vollzahler", "low"]),
        ("Gruppe|Regular|Ermäßigt", ["std", "low"]),
        ("Karte|ja|nein", ["std", "std"]),
    ],
)
def test_the_column_of_tickets_is_recognized_by_its_values(column, tickets):
    """An unknown ticket name ("Vollzahler") is kept, so that the organizer can map it."""
    rows = [
        row + extra_cells
        for row, extra_cells in zip(parse_table(TABLES_OF_INA_AND_TOM[0]), parse_table(column), strict=True)
    ]
    assert [json.loads(bytes(row.body))["seats"][0]["category"] for row in parsed_rows(rows)] == tickets


@pytest.mark.parametrize("chosen", [{}, {"D": "paid"}])
def test_unpaid_order_with_a_zero_amount_is_not_imported_as_free(chosen):
    """This holds whether or not the organizer maps the column with the payment status."""
    rows = parse_table(
        "Attendee #;Name;Email;Order Type;Total Paid|"
        "1;Ina Berg;ina@example.org;Pay at the Door - Payment Not Received;0.00|"
        "2;Tom Wolf;tom@example.org;Eventbrite Completed;25.00|3;Eva Lind;eva@example.org;Free Order;0.00"
    )
    columns = {"B": "name", "C": "email", "E": "price"} | chosen
    lines = run_task(read_import_file, rows, columns=columns, arrangement="pay_later")[1:]
    arrangements = [msgspec.json.decode(line, type=ParsedRow).arrangement for line in lines]
    assert arrangements == ["pay_later", "paid_elsewhere", "free"]


@pytest.mark.parametrize(
    ("columns", "tickets"),
    [
        ("Teilnehmer|2|1", (2, 1)),
        ("Personen|3|", (3, 1)),
        ("How many people are coming?|3|0", (3, 0)),
        ("Combien de personnes ?|2|2", (2, 2)),
        ("Erwachsene;Kinder|2;2|0;1", (4, 1)),
        ("Personen;Kinder|4;2|1;0", (4, 1)),
        ("Guests|2|0", (3, 1)),
        ("Teilnehmer-Nr.;Alter der Kinder|2;5|3;7", (1, 1)),
        ("How many of you are attending?|3|Just me", (3, 1)),
        ("Number in your party (including yourself)|2 people|three", (2, 3)),
        ("How many guests are you bringing?|2|1", (3, 2)),
        ("Mit wie vielen Personen kommst du?|2|4", (2, 4)),
        ("Are you bringing a plus one?|Yes|No", (2, 1)),
        ("How many nights?;How many people are vegetarian?|2;2|3;0", (1, 1)),
        ("Participant Status|Registered|On waitlist", (1, 0)),
        ("Approval Status|approved|denied", (1, 0)),
        ("RSVP|Accepted|", (1, 0)),
        ("Response|Accepted|None", (1, 0)),
        ("See you there?|Joyfully accepts|Regretfully declines", (1, 0)),
        ("Kommst du zum Sommerfest?|Ja|Weiß noch nicht", (1, 0)),
        ("Photo consent;Membership status|accepted;active|declined;expired", (1, 1)),
        ("Présent|oui|non", (1, 0)),
        ("Will you attend?|Yes, I'll be there|Sorry, can't make it", (1, 0)),
        ("Bist du dabei?|Leider nicht|Ja, gerne", (0, 1)),
    ],
)
def test_head_counts_and_rsvp_answers_determine_the_number_of_tickets(columns, tickets):
    rows = [
        row + extra_cells
        for row, extra_cells in zip(parse_table(TABLES_OF_INA_AND_TOM[0]), parse_table(columns), strict=True)
    ]
    expected = [(*person, count) for person, count in zip((INA, TOM), tickets, strict=True) if count]
    assert imported_people(rows) == expected


def test_missing_name_falls_back_to_the_buyer_or_the_email_address():
    rows = parse_table("Name;Email;Buyer|;ina@example.org;Ina Berg|;tom@example.org;")
    assert imported_people(rows) == [(*INA, 1), (TOM[1], TOM[1], 1)]


def test_pretix_positions_export_is_read_without_its_position_column():
    """The column "Variante" must not be mistaken for the name."""
    rows = parse_table(
        "Bestellnummer;Status;E-Mail;Produkt;Variante;Name Teilnehmer*in|"
        "A;ausstehend;ina@example.org;Ticket;Ermäßigt;Ina Berg|"
        "B;bezahlt;tom@example.org;Ticket;Regular;Tom Wolf"
    )
    assert imported_people(rows) == [(*INA, 1), (*TOM, 1)]


@pytest.mark.parametrize(
    ("headings", "cells", "warning"),
    [
        ("Anzahl;Preis;Bezahlt", "3;25,00;25,00", "Bezahlt: '25,00' is only a part"),
        ("Tickets;Amount paid", "2;£10.00", "Amount paid: '£10.00' is only a part"),
        ("Anzahl;Preis;Bezahlt", "2;50,00;50,00", ""),
        ("Anzahl;Summe;Bezahlt", "2;40,00;40,00", "Bezahlt: '40,00' is less"),
        ("Preis;Bezahlt", "20,00;20,00", ""),
        ("Guest", "Kai Wolf", "Guest: says 'Kai Wolf', but this column is not used"),
        ("Guest", "no", ""),
        ("Betrag;Bezahlt", "49,90;20,00", "Bezahlt: '20,00' is only a part of the price"),
        ("Bemerkung", "hat am Montag abgesagt", "Bemerkung: says 'hat am"),
        ("Notes", "not coming", "Notes: says 'not coming'"),
        ("Stornogrund", "krank", "Stornogrund: says 'krank'"),
        ("Refunded", "0.00", ""),
        ("Personen;Kinder", "2;1", "Kinder: says '1'"),
        ("Anzahlung bezahlt", "ja", "Anzahlung bezahlt: says 'ja'"),
        ("Attendee #;Order Type", "5;Pay at the Door - Payment Not Received", "Order Type: says"),
        ("Attendee #;Order Type;Ort", "5;Eventbrite Completed;Bonn", ""),
    ],
)
async def test_the_preview_mentions_part_payments_and_unused_columns(headings, cells, warning):
    """The row is imported all the same."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        ticket = {"key": "std", "price": {"amount_minor": 2500}}
        event = await platform.open_event(categories=[ticket], payment={"at_door": True})
        content = f"Name;Email;{headings}\nIna Berg;ina@example.org;{cells}\n".encode()
        (row,) = await report_of(platform, (await preview(platform, event, content))[1])
        explanation = row.get("explanation", "")
        assert row["result"] == "accepted"
        assert explanation.startswith(warning) and bool(explanation) == bool(warning)
