"""Tests of recording payments manually and from bank statements, and of when they confirm a registration.

A ticket costs 2500 cents, and an order by bank transfer is "held" until it is paid. In the German statements,
"vorgemerkt" means pending and "gebucht" means booked.
"""

from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import order_body, running_platform

GERMAN_STATEMENT = """"Umsätze Girokonto";;;;
Buchungstag;Auftraggeber / Begünstigter;Verwendungszweck;Betrag (EUR);Saldo
18.12.2026;Ada Löwe;Karte {first};25,00;1.025,00
18.12.2026;Miete GmbH;Miete Dezember {second};-1.300,00;-275,00
19.12.2026;Bo;{broken} danke;"50,00 EUR";-225,00
19.12.2026;Unbekannt;Spende;10,00;-215,00
"""


async def test_full_payment_confirms_and_overpayment_is_owed_back():
    async with running_platform() as platform:
        event = await platform.open_event(**TRANSFER_PAYMENT)
        registration = await order_by_transfer(platform, event, "Ada")
        path = f"/v1/registrations/{registration['id']}/payments"

        async def pay(amount):
            after = (await platform.organizer.post(path, json={"amount_minor": amount})).json()[
                "registration"
            ]
            return after["status"], after["payment"]["due_minor"]

        assert await pay(1000) == ("held", 1500)
        assert await pay(2000) == ("confirmed", -500)
        payment = (await platform.organizer.get(f"/v1/registrations/{registration['id']}")).json()[
            "registration"
        ]["payment"]
        assert [(row["source"], row["amount_minor"]) for row in payment["money"]] == [
            ("by_hand", 1000), ("by_hand", 2000),
        ]  # fmt: skip
        listed = (await platform.organizer.get(f"/v1/events/{registration['event']}/payments")).json()[
            "items"
        ]
        assert [(row["name"], row["amount_minor"]) for row in listed] == [("Ada", 2000), ("Ada", 1000)]
        assert await pay(-500) == ("confirmed", 0)
        sums = (await platform.organizer.get(f"/v1/events/{registration['event']}/summary")).json()[
            "payments"
        ]
        assert sums["paid_minor"] == 2500
        assert sums["received"] == {"by_hand": 3000}
        assert sums["returned_minor"] == 500
        listed = (await platform.organizer.get(f"/v1/events/{registration['event']}/payments")).json()[
            "items"
        ]
        assert [row["amount_minor"] for row in listed] == [-500, 2000, 1000]
        refused = await platform.organizer.post(path, json={"amount_minor": -2501})
        assert refused.json()["refusal"] == "payment_refused"


async def test_pay_at_door_and_free_orders_are_confirmed_immediately():
    async with running_platform() as platform:
        free = {"key": "free", "pools": ["main"]}
        event = await platform.open_event(
            **TRANSFER_PAYMENT, categories=[{"key": "std", "price": {"amount_minor": 2500}}, free]
        )
        created = (await platform.register(event, order_body("Ada", payment="at_door"))).json()[
            "registration"
        ]
        assert (created["status"], created["payment"]["due_minor"]) == ("confirmed", 2500)
        created = (
            await platform.register(event, order_body("Bo", ticket_type="free", payment="transfer"))
        ).json()
        assert created["registration"]["status"] == "confirmed"
        assert created["registration"]["payment"]["due_minor"] == 0


async def test_statement_is_matched_by_mangled_references_and_recorded_once():
    async with running_platform() as platform:
        event = await platform.open_event(**TRANSFER_PAYMENT)
        ada = await order_by_transfer(platform, event, "Ada")
        bo = await order_by_transfer(platform, event, "Bo", tickets=2)
        broken = bo["payment"]["reference"].lower().replace("-", " ")
        text = GERMAN_STATEMENT.format(
            first=ada["payment"]["reference"],
            second=bo["payment"]["reference"],
            broken=f"{broken[:4]} {broken[4:]}",
        )
        path = f"/v1/bank-statements?event={event}"
        headers = {"content-type": "text/csv"}

        async def results(query=""):
            response = await platform.organizer.post(
                path + query, content=text.encode("cp1252"), headers=headers
            )
            assert response.status_code == 200, response.text
            return [(row["row"], row["result"]) for row in response.json()["payments"]]

        expected = [(3, "recorded"), (5, "recorded"), (6, "unmatched")]
        assert await results("&dry_run=true") == [(3, "would_record"), (5, "would_record"), (6, "unmatched")]
        assert await results() == expected
        assert await results() == [(3, "known"), (5, "known"), (6, "unmatched")]
        listed = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [(row["status"], row["payment"]["due_minor"]) for row in listed] == [("confirmed", 0)] * 2
        assert "Löwe" not in str(listed), "the payer's name is not stored in the clear"


STATEMENT_WITH_STATUS = "Buchungstag;Verwendungszweck;Betrag;Info\n04.01.2031;{};25,00;{}\n"


async def test_transfer_counts_once_across_pending_booked_and_reformatted_rows():
    async with running_platform() as platform:
        event = await platform.open_event(**TRANSFER_PAYMENT)
        ada = await order_by_transfer(platform, event, "Ada")
        reference = ada["payment"]["reference"]
        statement = (
            f":60F:C310103EUR0,00\n:61:3101040104C25,NTRFNONREF\n:86:{reference}\n:62F:C310104EUR25,00\n"
        )
        booked = STATEMENT_WITH_STATUS.format(reference, "Umsatz gebucht")
        results = []
        for file in (
            STATEMENT_WITH_STATUS.format(reference, "Umsatz vorgemerkt"),
            booked,
            booked.replace("Umsatz gebucht", "thanks"),
            statement,
        ):
            response = await platform.organizer.post(
                f"/v1/bank-statements?event={event}", content=file, headers={"content-type": "text/plain"}
            )
            results.append([row["result"] for row in response.json()["payments"]])
        assert results == [[], ["recorded"], ["known"], ["known"]]
        after = (await platform.organizer.get(f"/v1/registrations/{ada['id']}")).json()["registration"]
        assert after["payment"]["paid_minor"] == 2500


async def test_a_file_without_amounts_is_explained():
    async with running_platform() as platform:
        path = f"/v1/bank-statements?event={await platform.open_event(**TRANSFER_PAYMENT)}"
        response = await platform.organizer.post(
            path, content=b"a,b\n1,2\n", headers={"content-type": "text/csv"}
        )
        assert (response.status_code, response.json()["errors"][0]["field"]) == (422, "/amount")
