"""Tests of refund files: SEPA credit transfer files (pain.001) that the organizer uploads to the bank.

The files must be valid and never refund anyone twice. `RefundFileClient` calls the organizer's API for an
event with €25 tickets, and lists owed refunds as (name, cents, IBAN, file id). A file reserves its money so
that it cannot also be refunded by hand.
"""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from pathlib import Path
from xml.etree import ElementTree

import pytest
import sepaxml
import xmlschema

from tests.support.invoices.business import SELLER
from tests.support.payments.refund_files import IBAN, OTHER_IBAN, RefundFileClient, recorded_refunds
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import running_platform
from tests.support.site.order_page import amounts_by_kind, main_text
from veltrix.domain.money.orders import order_of
from veltrix.features.payments.bank.refund_account_store import BankAccount, EnteredAccount
from veltrix.features.payments.bank.sepa import (
    SepaCreditTransfer,
    SepaDebtorAccount,
    credit_transfers,
    sepa_text,
)
from veltrix.foundation.schemas.payment_methods import is_sepa
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

SCHEMA = Path(sepaxml.__file__).parent / "schemas/pain.001.001.09.xsd"
NAMESPACES = {"": "urn:iso:std:iso:20022:tech:xsd:pain.001.001.09"}


@pytest.fixture(scope="module")
def schema():
    """Load the official pain.001 schema."""
    return xmlschema.XMLSchema(SCHEMA)


def transfers_in(content):
    """Return the name, account, amount and text of each transfer in a file."""
    root = ElementTree.fromstring(content)
    return [
        tuple(
            transfer.findtext(path, None, NAMESPACES)
            for path in ("Cdtr/Nm", "CdtrAcct/Id/IBAN", "Amt/InstdAmt", "RmtInf/Ustrd")
        )
        for transfer in root.iterfind(".//CdtTrfTxInf", NAMESPACES)
    ]


@pytest.mark.parametrize("bic", ["", "COBADEFFXXX"])
def test_file_is_schema_valid_for_any_name(schema, bic):
    names = ["Ada", "Müller & Søn // GmbH", "Ł" * 200, "李小龍", "/", 'a\u0301 <b> "c" ;*#']
    content = credit_transfers(
        "refund-0123456789abcdef",
        SepaDebtorAccount("Verein für Tänze e.\u202fV. " * 5, IBAN, bic),
        [
            SepaCreditTransfer(name, OTHER_IBAN, 1 + 10**number, f"K7WMX-3FA9{number}", name * 9)
            for number, name in enumerate(names)
        ],
        datetime(2031, 1, 2, 3, 4, 5, 6, UTC),
    )
    schema.validate(content.decode())
    transfers = transfers_in(content)
    assert [name for name, *_ in transfers] == [
        "Ada", "Muller + Son / GmbH", "L" * 70, "LiXiaoLong", "NOTPROVIDED", "a b c",
    ]  # fmt: skip
    assert [amount for _, _, amount, _ in transfers] == ["0.02", "0.11", "1.01", "10.01", "100.01", "1000.01"]
    root = ElementTree.fromstring(content)
    assert {element.text for element in root.iterfind(".//CtrlSum", NAMESPACES)} == {"1111.17"}


def test_sepa_text_is_ascii_without_outer_or_double_slashes():
    assert sepa_text("//Zürich—Île//Ø_ß/", max_chars=99) == "Zurich-Ile/O-ss"


@pytest.mark.parametrize(
    ("name", "spelled"),
    [
        ("Βασίλης Μιχαήλ", "Vasilis Michail"),
        ("Христо Щерев Гълъбов", "Hristo Shterev Galabov"),
        ("Ελένη Παππά", "Eleni Pappa"),
        ("Ευάγγελος Ευθυμίου Παπαδόπουλος", "Evangelos Efthymiou Papadopoulos"),
        ("ΘΕΟΔΩΡΟΥ ΜΠΑΜΠΗΣ", "THEODOROU BAMPIS"),
        ("Σταύρος Ταΰγετος Ναυπλιώτης", "Stavros Taygetos Nafpliotis"),
        ("Мария Йорданова", "Maria Yordanova"),
        ("ЖИВКО ЦВЕТКОВ", "ZHIVKO TSVETKOV"),
        ("Aino Ma\u0308kinen", "Aino Makinen"),
        ("Ada 😀", "Ada"),
    ],
)
def test_names_are_transliterated(name, spelled):
    """Banks compare the name with the account holder's."""
    assert sepa_text(name, max_chars=70) == spelled


@pytest.mark.parametrize(
    ("iban", "fits"),
    [
        (IBAN, True),
        (OTHER_IBAN, True),
        ("DE89370400440532013001", False),
        ("TR330006100519786457841326", False),
    ],
)
def test_is_sepa_rejects_bad_check_digits_and_non_sepa_countries(iban, fits):
    assert is_sepa(iban) is fits


async def test_each_refund_is_sent_once_to_the_paying_or_entered_account(schema):
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        bo = await refund_client.create_paid_order("Bo")
        await refund_client.refund(ada, bo)
        assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, None), ("Bo", 2500, None, None)]
        first = await refund_client.create_file()
        assert (first["people"], first["amount_minor"], first["state"]) == (1, 2500, "open")
        account = {"account_holder": "Bo", "iban": "fr14 2004 1010 0505 0001 3M02 606"}
        path = f"/v1/registrations/{bo['id']}/refund-account"
        assert (await platform.organizer.put(path, json=account)).status_code == 204
        assert (await platform.organizer.get(path)).json()["account"]["iban"] == "FR1420041010050500013M02606"
        assert (await platform.public.get(path)).status_code == 401
        second = await refund_client.create_file()
        assert second["people"] == 1
        assert (await refund_client.create_file())["type"].endswith("no_refund_by_file")
        assert [file_id for *_, file_id in await refund_client.pending_refunds()] == [
            first["id"],
            second["id"],
        ]

        content = (await platform.organizer.get(f"{refund_client.path}/refund-files/{first['id']}")).content
        schema.validate(content.decode())
        assert transfers_in(content) == [
            ("Ada Lowe", IBAN, "25.00", f"{ada['payment']['reference']} Party"),
        ]
        sent_path = f"{refund_client.path}/refund-files/{first['id']}/sent"
        responses = await asyncio.gather(*(platform.organizer.post(sent_path) for _ in range(3)))
        assert any(response.is_success for response in responses)
        assert (await platform.organizer.post(sent_path)).json()["state"] == "sent"
        assert await refund_client.amount_due(ada) == 0
        assert await refund_client.amount_due(bo) == -2500
        assert (
            await platform.organizer.get(f"{refund_client.path}/refund-files/{first['id']}")
        ).status_code == 409
        assert (
            await platform.organizer.delete(f"{refund_client.path}/refund-files/{first['id']}")
        ).status_code == 409
        assert [name for name, *_ in await refund_client.pending_refunds()] == ["Bo"]


async def test_refunds_of_a_discarded_file_go_into_the_next_file():
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        file = await refund_client.create_file()
        path = f"{refund_client.path}/refund-files/{file['id']}"
        assert [(await platform.organizer.delete(path)).status_code for _ in range(2)] == [204, 204]
        assert (await platform.organizer.post(f"{path}/sent")).status_code == 409
        assert (await refund_client.create_file())["people"] == 1


async def test_manual_refund_makes_a_rules_10_file_outdated():
    """Rules 10 did not reserve the money of Ada's and Bo's file, and Bo was then refunded by hand.

    If the file is sent anyway, the response lists who was refunded twice.
    """
    async with recorded_refunds("bank/outdated-file") as (refund_client, recorded):
        platform, ada, bo = refund_client.platform, recorded["ada"], recorded["bo"]
        path = f"{refund_client.path}/refund-files/{recorded['file']}"
        refused = await platform.organizer.get(path)
        assert refused.json()["type"].endswith("refund_file_outdated")
        sent = (await platform.organizer.post(f"{path}/sent")).json()
        assert sent["refused"] == [bo["id"]]
        assert await refund_client.amount_due(ada) == 0
        assert await refund_client.amount_due(bo) == 0


async def test_erasure_removes_the_refund_account():
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        await platform.organizer.post(f"{refund_client.path}/erasures", json={"email": "ada@example.org"})
        assert await refund_client.pending_refunds() == [(None, 2500, None, None)]


async def test_account_entered_on_the_order_page_is_validated_and_masked():
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada")
        link = platform.service.foundation.signer.link(ada["id"], holder=1)
        assert 'name="iban"' not in (await platform.public.get(f"/r/{link}")).text
        await refund_client.cancel(ada)
        text = (await platform.public.get(f"/r/{link}")).text
        assert "Refund of €25 not decided yet" in text
        assert "Which account should a refund by bank transfer go to?" in text
        path = f"/r/{link}/refund-account"
        form = {"account_holder": "Ada", "iban": IBAN[:-1] + "1"}
        response = await platform.public.post(path, data=form)
        assert response.status_code == 422
        assert "not a valid IBAN" in response.text
        assert "Please check the marked fields." in response.text and "'errors'" not in response.text
        response = await platform.public.post(path, data=form | {"iban": IBAN})
        assert response.status_code == 303
        text = (await platform.public.get(response.headers["location"])).text
        assert "Account saved." in text and "DE89 … 3000" in text and IBAN not in text
        await refund_client.waive_fee(ada)
        assert (await refund_client.create_file())["people"] == 1


async def test_account_cannot_change_while_its_refund_is_in_a_file():
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        file = await refund_client.create_file()
        link = platform.service.foundation.signer.link(ada["id"], holder=1)
        page = (await platform.public.get(f"/r/{link}")).text
        assert "DE89 … 3000" in page and "can’t be changed" in page and 'name="iban"' not in page
        typed = {"account_holder": "Ada", "iban": OTHER_IBAN}
        response = await platform.public.post(f"/r/{link}/refund-account", data=typed)
        assert response.status_code == 409
        assert "can no longer be changed" in response.text
        path = f"/v1/registrations/{ada['id']}/refund-account"
        assert (await platform.organizer.put(path, json=typed)).json()["type"].endswith("refund_in_file")
        stored = await platform.ledger.registration(ada["id"])
        entered = EnteredAccount(
            BankAccount("Ada", OTHER_IBAN), "ada@example.org", (), by_organizer=False, in_registrations=False
        )
        accounts = platform.service.foundation.stores.refund_accounts
        await accounts.save_entered(
            "acme", order_of(stored), stored.payload.key_id, entered, now_ms=1
        )  # a racing write
        assert (await platform.organizer.get(path)).json()["account"]["iban"] == IBAN
        assert (await refund_client.pending_refunds())[0][2] == IBAN
        await platform.organizer.delete(f"{refund_client.path}/refund-files/{file['id']}")
        assert (await platform.public.post(f"/r/{link}/refund-account", data=typed)).status_code == 303
        assert (await refund_client.pending_refunds())[0][2] == OTHER_IBAN


async def test_order_page_explains_the_refund_at_each_stage():
    async with running_platform() as platform:
        full_refund = {"returning": True, "refund_steps": [{"hours": 24, "percent": 100}]}
        refund_client = RefundFileClient(
            platform, await platform.open_event(**TRANSFER_PAYMENT, **full_refund)
        )
        ada = await refund_client.create_paid_order("Ada", IBAN)
        bo = await refund_client.create_paid_order("Bo")
        pages = [
            f"/r/{platform.service.foundation.signer.link(registration['id'], holder=1)}?lang=en"
            for registration in (ada, bo)
        ]

        async def read(page):
            return (await platform.public.get(page)).text

        known, unknown = [
            await read(page.replace("?", "/cancel?") if "?" in page else f"{page}/cancel") for page in pages
        ]
        assert "It goes to DE89 … 3000." in known
        assert "We’ll ask for your account next." in unknown
        await refund_client.cancel(ada)
        assert "You get €25 back By bank transfer to DE89" in main_text(await read(pages[0]))
        file = await refund_client.create_file()
        await platform.organizer.post(f"{refund_client.path}/refund-files/{file['id']}/sent")
        text = await read(pages[0])
        assert "€25 was refunded to your bank account on" in text
        assert "You get back" not in amounts_by_kind(text)


async def test_a_refund_outside_the_eea_needs_the_organizers_address(schema):
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        await refund_client.refund(
            await refund_client.create_paid_order("Ada", "CH9300762011623852957"),
            await refund_client.create_paid_order("Bob", IBAN),
        )
        assert [refund["obstacle"] for refund in await refund_client.refunds()] == ["no_address", None]
        assert await refund_client.transfers(await refund_client.create_file()) == [(IBAN, "25.00")]
        assert (await platform.organizer.put("/v1/invoice-details", json=SELLER)).is_success
        file = await refund_client.create_file()
        content = (await platform.organizer.get(f"{refund_client.path}/refund-files/{file['id']}")).text
        schema.validate(content)
        address = ElementTree.fromstring(content).find(".//Dbtr/PstlAdr", NAMESPACES)
        assert [(part.tag.partition("}")[2], part.text) for part in address] == [
            ("StrtNm", "Quay Street"), ("BldgNb", "1"), ("PstCd", "20457"), ("TwnNm", "Hamburg"),
            ("Ctry", "DE"),
        ]  # fmt: skip


async def test_every_refund_in_a_file_has_a_name():
    """If the bank statement has no name, the buyer's is used. An entered name must contain letters."""
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await order_by_transfer(platform, refund_client.event, "Ada")
        await refund_client.import_transfer(ada, IBAN, euros=25, payer="")
        await refund_client.refund(ada)
        path = f"/v1/registrations/{ada['id']}/refund-account"
        response = await platform.organizer.put(path, json={"account_holder": "😀", "iban": OTHER_IBAN})
        assert response.status_code == 422
        content = (
            await platform.organizer.get(
                f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}"
            )
        ).text
        assert transfers_in(content)[0][:2] == ((await refund_client.refunds())[0]["name"], IBAN)


async def test_only_one_worker_retries_an_unfinished_file():
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        await refund_client.refund(await refund_client.create_paid_order("Ada", IBAN))
        await platform.stop_processing()
        platform.log.fault, platform.log.keeps = Unavailable("no quorum"), True
        assert (await refund_client.create_file())["status"] == 503
        log_length = await platform.log_length()
        work = platform.service.features.bank_refunds.files.work
        await asyncio.gather(work.run_round(), work.run_round())
        assert await platform.log_length() == log_length + 1


async def test_a_slow_request_creates_its_file_although_a_worker_has_leased_it():
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        await refund_client.refund(await refund_client.create_paid_order("Ada", IBAN))
        await platform.stop_processing()
        creation = asyncio.create_task(refund_client.create_file())
        await asyncio.sleep(5)
        await platform.start_processing()
        assert await refund_client.transfers(await creation) == [(IBAN, "25.00")]
