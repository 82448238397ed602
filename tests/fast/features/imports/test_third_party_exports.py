"""API tests of importing other ticketing products' exports and clubs' spreadsheets.

`SAMPLE_EXPORTS` maps each source to a file and the orders expected from it. An order is (buyer, e-mail,
tickets), and a ticket is (ticket type, attendee, payment arrangement). An arrangement (free, paid elsewhere
or pay later) confirms the order at once. Without one, the order is held until it is paid.
"""

# ruff: noqa: E501 - the header rows of exports are long

from __future__ import annotations

from random import Random

import pytest

from tests.support.bulk_actions import run_bulk_job
from tests.support.imports.files import import_file, preview, report_of
from tests.support.imports.sheets import XLSX, delimited, xlsx
from tests.support.platform import running_platform
from veltrix.domain import limits

pytestmark = pytest.mark.extended


def price(amount_minor):
    return {"amount_minor": amount_minor, "currency": "EUR"}


PAID_EVENT = {
    "pools": [{"key": "main", "capacity": 200}],
    "categories": [
        {"key": "std", "title": "Regular", "price": price(2500)},
        {"key": "vip", "title": "VIP", "price": price(6000)},
        {"key": "meal", "title": "Meal", "price": price(900), "addon_to": []},
    ],
    "payment": {"transfer": {"account_holder": "Acme", "iban": "DE02120300000000202051", "days": 9}},
}
INA = ("Ina Berg", "ina@example.org")
PAID, FREE = "paid_elsewhere", "free"
INA_AND_JO_PAID = [(*INA, [("std", None, PAID), ("std", "Jo Berg", PAID)])]
INA_PAID = [(*INA, [("std", None, PAID)])]
EVA_UNPAID = ("Eva Lind", "eva@example.org", [("std", None, None)])
SAMPLE_EXPORTS = {
    "Eventbrite": (
        """Order #,First Name,Last Name,Email,Quantity,Ticket Type,Attendee #,Total Paid,Attendee Status
        1,Ina,Berg,ina@example.org,1,Regular,5001,27.10,Attending
        2,Tom,Wolf,tom@example.org,1,Regular,5002,27.10,Not Attending
        1,Jo,Berg,ina@example.org,1,Regular,5003,27.10,Checked In
        3,Eva,Lind,eva@example.org,1,VIP,5004,0.00,Attending""",
        [*INA_AND_JO_PAID, ("Eva Lind", "eva@example.org", [("vip", None, FREE)])],
    ),
    "Eventbrite with buyers": (
        """Order ID,Attendee first name,Attendee last name,Attendee email,Ticket quantity,Ticket type,Ticket price,Buyer first name,Buyer last name,Buyer email
        1,Info Requested,Info Requested,Info Requested,1,Regular,25.00,Ina,Berg,ina@example.org
        1,Jo,Berg,jo@example.org,1,Regular,25.00,Ina,Berg,ina@example.org""",
        INA_AND_JO_PAID,
    ),
    "pretix positions": (
        """Order code,Position ID,Status,Email,Product,Variation,Price,Attendee name,Attendee email,Invoice address name
        AB3CD,1,paid,ina@example.org,Entry,Regular,25.00,Jo Berg,,Ina Berg
        AB3CD,2,paid,ina@example.org,Meal,,9.00,,,Ina Berg
        AB3CD,3,canceled,ina@example.org,Entry,VIP,60.00,Tom Wolf,,Ina Berg
        EF7GH,1,pending,eva@example.org,Entry,Regular,25.00,Eva Lind,,""",
        [(*INA, [("std", "Jo Berg", PAID), ("meal", "Jo Berg", PAID)]), EVA_UNPAID],
    ),
    "pretix Bestellzeilen": (
        """Bestellnummer;Position;Status;E-Mail;Produkt;Preis;Name Teilnehmer*in;E-Mail Teilnehmer*in;Rechnungsadresse: Name
        AB3CD;1;bezahlt;ina@example.org;Regular;25,00;Ina Berg;;
        AB3CD;2;bezahlt;ina@example.org;Regular;25,00;Jo Berg;jo@example.org;
        XY3CD;1;abgelaufen;tom@example.org;Regular;25,00;Tom Wolf;;
        EF7GH;1;ausstehend;eva@example.org;Regular;25,00;;;Eva Lind""",
        [*INA_AND_JO_PAID, EVA_UNPAID],
    ),
    "pretix orders": (
        """Order code,Order total,Status,Email,Name,Positions
        AB3CD,50.00,paid,ina@example.org,Ina Berg,2
        XY3CD,25.00,approval pending,tom@example.org,Tom Wolf,1""",
        [(*INA, [("std", None, PAID)] * 2)],
    ),
    "Luma": (
        """api_id,name,first_name,last_name,email,approval_status,amount,ticket_type_id,ticket_name
        g1,Ina Berg,Ina,Berg,ina@example.org,approved,€25.00,t1,Regular
        g2,Tom Wolf,Tom,Wolf,tom@example.org,declined,€0.00,t1,Regular
        g3,Uwe Ott,Uwe,Ott,uwe@example.org,invited,,,
        g4,Ali Can,Ali,Can,ali@example.org,pending_approval,,t1,Regular""",
        INA_PAID,
    ),
    "Tito": (
        """Number,Ticket,Ticket Full Name,Ticket Email,Void Status,Price,Order Reference,Order Name,Order Email
        1,Regular,,,,25.0,K1,Ina Berg,ina@example.org
        2,Regular,Jo Berg,jo@example.org,,25.0,K1,Ina Berg,ina@example.org
        3,Regular,Tom Wolf,tom@example.org,voided,25.0,K1,Ina Berg,ina@example.org""",
        INA_AND_JO_PAID,
    ),
    "Meetup": (
        """Name\tUser ID\tRSVP\tGuests\tEmail
        Ina Berg\tuser 11\tYes\t1\tina@example.org
        Tom Wolf\tuser 12\tNo\t\ttom@example.org
        Uwe Ott\tuser 13\tWaiting List\t\tuwe@example.org""",
        [(*INA, [("std", None, None)] * 2)],
    ),
    "Indico": (
        """ID,Name,Email Address,Registration state,Price
        1,Ina Berg,ina@example.org,Completed,€25.00
        2,Tom Wolf,tom@example.org,Withdrawn,€25.00
        3,Uwe Ott,uwe@example.org,Pending,€25.00
        4,Eva Lind,eva@example.org,Awaiting payment,€25.00""",
        [*INA_PAID, EVA_UNPAID],
    ),
    "HelloAsso": (
        """Référence commande;Statut de la commande;Nom participant;Prénom participant;Nom payeur;Prénom payeur;Email payeur;Billet;Tarif;Montant tarif
        71;Validé;Berg;Ina;Berg;Ina;ina@example.org;https://example.org/1;Regular;25,00
        71;Validé;Berg;Jo;Berg;Ina;ina@example.org;https://example.org/2;Regular;25,00
        72;Annulé;Wolf;Tom;Wolf;Tom;tom@example.org;https://example.org/3;Regular;25,00""",
        INA_AND_JO_PAID,
    ),
    "English club": (
        """Name,Email,Tickets,Price,Amount paid
        Ina Berg,ina@example.org,2,£50,£50
        Tom Wolf,tom@example.org,0,,
        Eva Lind,eva@example.org,1,£25,£10""",
        [(*INA, [("std", None, PAID)] * 2), (*EVA_UNPAID[:2], [("std", None, "pay_later")])],
    ),
    "German club": (
        """Name;Vorname;E-Mail;Status;Zusage;Bezahlt am
        Berg;Ina;ina@example.org;passiv;x;3.5.2031
        Wolf;Tom;tom@example.org;aktiv;;
        Lind;Eva;eva@example.org;aktiv;ja;""",
        [*INA_PAID, EVA_UNPAID],
    ),
    "paying club": (
        """Name;E-Mail;Zahlung;Storniert
        Ina Berg;ina@example.org;bezahlt;nein
        Tom Wolf;tom@example.org;bezahlt;12.5.2031
        Eva Lind;eva@example.org;Überweisung;""",
        [*INA_PAID, EVA_UNPAID],
    ),
    "French club": (
        """Nom;Prénom;Courriel;Statut;Payé
        Berg;Ina;ina@example.org;Inscrite;chèque
        Wolf;Tom;tom@example.org;Désisté;oui
        Lind;Eva;eva@example.org;Inscrite;non""",
        [*INA_PAID, EVA_UNPAID],
    ),
}


def file_of(name):
    return "\n".join(line.lstrip(" ") for line in SAMPLE_EXPORTS[name][0].splitlines()).encode()


async def list_registrations(platform, event):
    return (await platform.organizer.get(f"/v1/events/{event}/registrations?limit=500")).json()["items"]


def summary(registration):
    tickets = [
        (ticket["category"], (ticket.get("attendee") or {}).get("name"), ticket.get("arrangement"))
        for ticket in registration["seats"]
    ]
    return registration["contact"]["name"], registration["contact"]["email"], tickets


@pytest.mark.parametrize("name", SAMPLE_EXPORTS)
async def test_list_is_previewed_and_imported_as_expected(name):
    """Each skipped row has an explanation, and a second import adds nobody."""
    expected = SAMPLE_EXPORTS[name][1]
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAID_EVENT)
        upload, job = await preview(platform, event, file_of(name))
        assert upload["product"] == ("" if name.endswith("club") else name.split()[0])
        rows = await report_of(platform, job)
        accepted = [(row["name"], row["email"]) for row in rows if row["result"] == "accepted"]
        assert accepted == [person[:2] for person in expected]
        assert all("left out" in row["explanation"] for row in rows if row["result"] != "accepted")
        await run_bulk_job(platform, job)
        await run_bulk_job(platform, (await preview(platform, event, file_of(name)))[1])
        registrations = await list_registrations(platform, event)
        assert list(map(summary, registrations)) == expected
        for registration in registrations:
            is_arranged = "arrangement" in registration["seats"][0]
            assert registration["status"] == ("confirmed" if is_arranged else "held")
            is_settled = registration["seats"][0].get("arrangement") in (PAID, FREE)
            assert bool(registration.get("payment", {}).get("due_minor")) != is_settled


async def test_attendee_number_column_is_not_mistaken_for_a_name():
    async with running_platform() as platform:
        event = await platform.open_event(**PAID_EVENT)
        content = b"Guest #,Ticket #,First Name,Last Name,Email,Ticket\n7,8,Ina,Berg,ina@example.org,VIP\n"
        (row,), _ = await import_file(platform, event, content, query="?dry_run=true")
        assert row["person"] == {"name": INA[0], "email": INA[1], "tickets": [{"category": "vip"}]}


async def test_pretix_workbook_is_imported_from_its_positions_sheet():
    """pretix exports orders, positions (tickets) and fees as separate sheets."""
    orders, positions = (
        [line.split(",") for line in file_of(name).decode().splitlines()]
        for name in ("pretix orders", "pretix positions")
    )
    fees = [["Order code", "Status", "Email", "Fee type", "Price", "Invoice address name"]]
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAID_EVENT)
        _, last_line = await import_file(platform, event, xlsx(orders, positions, fees), XLSX)
        assert last_line["file"]["product"] == "pretix"
        registrations = await list_registrations(platform, event)
        assert list(map(summary, registrations)) == SAMPLE_EXPORTS["pretix positions"][1]
        assert registrations[0]["metadata"] == {"order_elsewhere": "AB3CD", "paid_elsewhere": "25.00 + 9.00"}


async def test_the_organizer_maps_unknown_tickets():
    """A product name is never split into several tickets. Another mapping does not duplicate the order."""
    content = (
        b"Order #,Attendee #,Name,Email,Ticket Type\n1,1,Ina Berg,ina@example.org,VIP Regular\n"
        b"1,2,Ina Berg,ina@example.org,Donation\n"
    )
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAID_EVENT)
        upload, job = await preview(platform, event, content)
        assert upload["columns"][4]["unknown_tickets"] == ["VIP Regular", "Donation"]
        assert job["counts"] == {"refused": 1}
        _, problem = await preview(platform, event, content, tickets={"Donation": "hat"})
        assert [error["field"] for error in problem["errors"]] == ["/tickets"]
        for key in ("vip", "std"):
            _, job = await preview(platform, event, content, tickets={"VIP Regular": key, "Donation": ""})
            await run_bulk_job(platform, job)
        assert list(map(summary, await list_registrations(platform, event))) == [
            (*INA, [("vip", None, PAID)])
        ]


@pytest.mark.parametrize(("arrangement", "due_minor"), [(FREE, 0), (PAID, 0), ("pay_later", 2500)])
async def test_payment_arrangement_confirms_without_a_hold(arrangement, due_minor):
    """This includes a promotion from the waitlist. A later upgrade costs the price difference."""
    content = b"Name,Email,Ticket\nIna Berg,ina@example.org,std\nEva Lind,eva@example.org,std\n"
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAID_EVENT | {"pools": [{"key": "main", "capacity": 1}]})
        rows, _ = await import_file(platform, event, content, query=f"?arrangement={arrangement}")
        assert [row["status"] for row in rows] == ["confirmed", "waitlisted"]
        first, second = (f"/v1/registrations/{row['registration']}" for row in rows)
        await platform.organizer.post(f"{first}/cancel", json={})
        promoted = (await list_registrations(platform, event))[1]
        assert promoted["status"] == "confirmed"
        assert promoted.get("payment", {}).get("due_minor", 0) == due_minor
        body = {"seat": promoted["seats"][0]["number"], "category": "vip"}
        await platform.organizer.post(f"{second}/move", json=body)
        assert (await list_registrations(platform, event))[1]["payment"]["due_minor"] == due_minor + 3500


async def test_an_erasure_takes_the_names_out_of_a_preview(monkeypatch):
    """The small chunk size spreads the names over several stored chunks."""
    monkeypatch.setattr(limits, "JOB_CHUNK", 2)
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAID_EVENT)
        _, job = await preview(platform, event, file_of("Indico"))
        names = [row["name"] for row in await report_of(platform, job)]
        assert names == ["Ina Berg", "Tom Wolf", "Uwe Ott", "Eva Lind"]
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "tom@example.org"})
        assert [row.get("name") for row in await report_of(platform, job)] == [None] * 4


@pytest.mark.parametrize("seed", range(4))
async def test_each_attending_row_yields_one_ticket_even_if_imported_twice(seed):
    random = Random(seed)
    rows = [
        [f"A{order}", status, f"b{order % 3}@example.org", random.choice(["Regular", "VIP"]), name]
        for order in range(6)
        for status in random.choices(["paid", "paid", "pending", "canceled"], k=random.randint(1, 6))
        for name in [random.choice(["Ina Berg", "Jo Berg"])]
    ]
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAID_EVENT, seats_per_registration=3)
        random.shuffle(rows)
        content = delimited([["Order code", "Status", "Email", "Product", "Attendee name"], *rows]).encode()
        for _ in range(2):
            await import_file(platform, event, content)
            tickets = [
                ticket
                for registration in await list_registrations(platform, event)
                for ticket in registration["seats"]
            ]
            statuses = sorted("paid" if "arrangement" in ticket else "pending" for ticket in tickets)
            assert statuses == sorted(row[1] for row in rows if row[1] != "canceled")
