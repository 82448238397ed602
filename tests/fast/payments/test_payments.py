"""Payments: the total, what confirms a registration, and files as banks write them."""

from tests.support.house import a_house, person
from tests.support.payments.transfers import TERMS, paid_by_transfer

GERMAN = """"Umsätze Girokonto";;;;
Buchungstag;Auftraggeber / Begünstigter;Verwendungszweck;Betrag (EUR);Saldo
18.12.2026;Ada Löwe;Karte {first};25,00;1.025,00
18.12.2026;Miete GmbH;Miete Dezember {second};-1.300,00;-275,00
19.12.2026;Bo;{broken} danke;"50,00 EUR";-225,00
19.12.2026;Unbekannt;Spende;10,00;-215,00
"""


async def test_a_payment_confirms_what_it_pays_for():
    """Part of the sum changes the balance only; the rest confirms, and more is owed back."""
    async with a_house() as house:
        event = await house.open_event(**TERMS)
        made = await paid_by_transfer(house, event, "Ada")
        path = f"/v1/registrations/{made['id']}/payments"

        async def paid(amount):
            after = (await house.organizer.post(path, json={"amount_minor": amount})).json()["registration"]
            return after["status"], after["payment"]["due_minor"]

        assert await paid(1000) == ("held", 1500)
        assert await paid(2000) == ("confirmed", -500)
        seen = (await house.organizer.get(f"/v1/registrations/{made['id']}")).json()["registration"][
            "payment"
        ]
        assert [(each["source"], each["amount_minor"]) for each in seen["money"]] == [
            ("by_hand", 1000), ("by_hand", 2000),
        ]  # fmt: skip
        listed = (await house.organizer.get(f"/v1/events/{made['event']}/payments")).json()["items"]
        assert [(each["name"], each["amount_minor"]) for each in listed] == [("Ada", 2000), ("Ada", 1000)]
        assert await paid(-500) == ("confirmed", 0)
        sums = (await house.organizer.get(f"/v1/events/{made['event']}/summary")).json()["payments"]
        assert (sums["paid_minor"], sums["received"], sums["returned_minor"]) == (
            2500,
            {"by_hand": 3000},
            500,
        )
        listed = (await house.organizer.get(f"/v1/events/{made['event']}/payments")).json()["items"]
        assert [each["amount_minor"] for each in listed] == [-500, 2000, 1000]
        refused = await house.organizer.post(path, json={"amount_minor": -2501})
        assert refused.json()["refusal"] == "payment_refused"


async def test_what_is_paid_at_the_door_is_confirmed_at_once():
    """With the amount that is due; free tickets owe nothing."""
    async with a_house() as house:
        free = {"key": "free", "pools": ["main"]}
        event = await house.open_event(
            **TERMS, categories=[{"key": "std", "price": {"amount_minor": 2500}}, free]
        )
        made = (await house.register(event, person("Ada", payment="at_door"))).json()["registration"]
        assert (made["status"], made["payment"]["due_minor"]) == ("confirmed", 2500)
        made = (await house.register(event, person("Bo", category="free", payment="transfer"))).json()
        assert (made["registration"]["status"], made["registration"]["payment"]["due_minor"]) == (
            "confirmed",
            0,
        )


async def test_a_bank_file_is_recorded_once():
    """Payments are found by their references, however the bank broke them, and recorded once."""
    async with a_house() as house:
        event = await house.open_event(**TERMS)
        ada, bo = await paid_by_transfer(house, event, "Ada"), await paid_by_transfer(house, event, "Bo", 2)
        broken = bo["payment"]["reference"].lower().replace("-", " ")
        text = GERMAN.format(
            first=ada["payment"]["reference"],
            second=bo["payment"]["reference"],
            broken=f"{broken[:4]} {broken[4:]}",
        )
        path, kind = f"/v1/events/{event}/payments", {"content-type": "text/csv"}

        async def results(query=""):
            answer = await house.organizer.post(path + query, content=text.encode("cp1252"), headers=kind)
            assert answer.status_code == 200, answer.text
            return [(each["row"], each["result"]) for each in answer.json()["payments"]]

        found = [(3, "recorded"), (5, "recorded"), (6, "unmatched")]
        assert await results("?dry_run=true") == [(3, "would_record"), (5, "would_record"), (6, "unmatched")]
        assert await results() == found
        assert await results() == [(3, "known"), (5, "known"), (6, "unmatched")]
        listed = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [(each["status"], each["payment"]["due_minor"]) for each in listed] == [("confirmed", 0)] * 2
        assert "Löwe" not in str(listed), "the payer's name is not stored in the clear"


PENDING = "Buchungstag;Verwendungszweck;Betrag;Info\n04.01.2031;{};25,00;{}\n"


async def test_a_transfer_counts_once_whatever_happens_to_its_row():
    """Not while it is pending, once when it is booked, and not again with a note or as MT940."""
    async with a_house() as house:
        event = await house.open_event(**TERMS)
        ada = await paid_by_transfer(house, event, "Ada")
        reference = ada["payment"]["reference"]
        statement = (
            f":60F:C310103EUR0,00\n:61:3101040104C25,NTRFNONREF\n:86:{reference}\n:62F:C310104EUR25,00\n"
        )
        booked = PENDING.format(reference, "Umsatz gebucht")
        found = []
        for file in (
            PENDING.format(reference, "Umsatz vorgemerkt"),
            booked,
            booked.replace("Umsatz gebucht", "thanks"),
            statement,
        ):
            answer = await house.organizer.post(
                f"/v1/events/{event}/payments", content=file, headers={"content-type": "text/plain"}
            )
            found.append([each["result"] for each in answer.json()["payments"]])
        assert found == [[], ["recorded"], ["known"], ["known"]]
        after = (await house.organizer.get(f"/v1/registrations/{ada['id']}")).json()["registration"]
        assert after["payment"]["paid_minor"] == 2500


async def test_a_file_without_amounts_is_explained():
    """The error names the column."""
    async with a_house() as house:
        path = f"/v1/events/{await house.open_event(**TERMS)}/payments"
        answer = await house.organizer.post(path, content=b"a,b\n1,2\n", headers={"content-type": "text/csv"})
        assert (answer.status_code, answer.json()["errors"][0]["field"]) == (422, "/amount")
