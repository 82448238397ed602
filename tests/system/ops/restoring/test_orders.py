"""Tests that a restore recovers files uploaded with orders, and reports the orders that need attention.

A real server is restored from a backup or from its replica (the continuous off-site copy). A server is
superseded once a restored server has taken over its replica.
"""

import json
import shutil

import pytest

from tests.support.e2e.running import until
from tests.support.replica.disaster import replicated_sale
from tests.support.replica.machine import running_machine
from tests.support.replica.storage import replica_settings

FORM = {"questions": [{"key": "form", "label": "Form", "kind": "file"}]}
PDF = b"%PDF-1.7\n" + bytes(300_000)
SELLER = {"name": "Acme", "street": "Quay 1", "postal_code": "20457", "city": "Hamburg", "country": "DE"}


async def order_with_file(machine, event, number):
    async with machine.public() as http:
        upload = await http.post(f"/v1/events/{event}/answer-files?name=form.pdf", content=PDF)
    return await machine.order(event, number, answers={"form": upload.json()["answer"]})


async def download_file(machine, order):
    async with machine.public() as http:
        return (await http.get(f"/v1/registrations/{order['link']}/answer-file?question=form")).content


def reported_orders(report):
    """Return the kind and the order id of each unresolved item in a restore report."""
    return [(item["kind"], item["details"].get("registration")) for item in report["open_items"]]


async def test_files_are_copied_once_and_a_lost_file_is_named(tmp_path):
    """Two backups share each file by hard link. A file that the replica lacks is listed for the organizer."""
    async with running_machine(tmp_path, replica_settings(tmp_path / "replica")) as machine:
        key = await machine.key()
        event = await machine.open_event(key, form=FORM)
        damaged_order = await order_with_file(machine, event, 1)
        (lost_file,) = machine.directory.glob("files/*")
        intact_order = await order_with_file(machine, event, 2)
        for _ in range(2):
            await machine.run("backup", str(tmp_path / "backups"))
        assert [copy.stat().st_nlink for copy in tmp_path.glob("backups/*/files/*")] == [2] * 4
        await machine.stop()
        shutil.rmtree(machine.directory / "files")
        assert "VERDICT PASS" in (await machine.run("restore"))[1]
        shutil.rmtree(machine.directory)
        (tmp_path / "replica/files" / lost_file.name).unlink()

        assert reported_orders(await machine.restore()) == [
            ("missing_file", damaged_order["registration"]["id"])
        ]
        await machine.start()
        async with machine.organizer(key) as organizer:
            (missing,) = (await organizer.get(f"/v1/events/{event}/answer-files")).json()["missing"]
        assert missing["registration"] == damaged_order["registration"]["id"]
        assert await download_file(machine, intact_order) == PDF

        later_order = await order_with_file(machine, event, 3)
        await machine.crash_and_wipe()
        await machine.run("restore", "--from", str(max(tmp_path.glob("backups/*"))))
        await machine.start()
        assert await download_file(machine, damaged_order) == PDF
        async with machine.public() as http:
            lost_order_page, truncated_link_page = [
                (await http.get(f"/r/{link}")).text
                for link in (later_order["link"], later_order["link"][:-5])
            ]
        assert "technical failure" in lost_order_page
        assert "cut off" not in lost_order_page
        assert "cut off" in truncated_link_page


@pytest.mark.parametrize("is_repeated", [False, pytest.param(True, marks=pytest.mark.slow)])
async def test_the_invoice_of_a_recovered_payment_is_not_issued_again(tmp_path, is_repeated):
    """The backup has the order, but neither its payment nor the invoice that the buyer received.

    With `is_repeated`, a first restore cannot reach Stripe, and a second one recovers the payment.
    """
    async with replicated_sale(tmp_path, {}) as sale:
        machine = sale.machine
        async with machine.organizer(sale.key) as organizer, machine.public() as http:
            seller = SELLER | {"vat_id": "DE123456788"}
            (await organizer.put("/v1/invoice-details", json=seller)).raise_for_status()
            ticket = {"key": "std", "price": {"amount_minor": 5000, "currency": "EUR"}, "tax_percent": 19}
            event = await machine.open_event(
                sale.key, slug="gala", categories=[ticket], payment={"online": {}}
            )
            order = await machine.order(event, 1, payment="online", invoice={})
            await machine.run("backup", str(tmp_path / "backups"))
            checkout = await http.post(
                f"/v1/registrations/{order['link']}/online-payments", headers={"prefer": "wait=30"}
            )
            sale.provider.pay(checkout.json()["url"].rpartition("/")[2])
        await machine.stop()
        shutil.rmtree(machine.directory)

        source = ["--from", str(max(tmp_path.glob("backups/*")))]
        expected = {("held_invoice", order["registration"]["id"])}
        if is_repeated:
            offline = machine.empty_clone(machine.directory.name)
            offline.settings["VELTRIX_PAYMENTS_STRIPE_URL"] = machine.url  # stopped, so it is unreachable
            assert "second invoice" in (await offline.run("restore", *source))[1]
            source = []
            expected = expected | {("paused_sales", None)}
        _, out = await machine.run("restore", "--json", *source)
        assert set(reported_orders(json.loads(out))) == expected
        await machine.start()
        await until(lambda: machine.mails("person1@"), "the ticket")
        async with machine.public() as http:
            assert (await http.get(f"/v1/registrations/{order['link']}/invoices")).json()["items"] == []


async def test_a_superseded_server_names_the_payment_and_invoice_of_a_lost_order(tmp_path):
    """The organizer needs both to enter the order again. The doctor does not advise a start."""
    async with running_machine(tmp_path, replica_settings(tmp_path / "replica")) as old:
        key = await old.key()
        new = old.empty_clone("new")
        ticket = {"key": "std", "price": {"amount_minor": 5000, "currency": "EUR"}, "tax_percent": 19}
        event = await old.open_event(key, slug="gala", categories=[ticket], payment={"at_door": True})
        await old.wait_until_replicated()
        await new.restore()
        async with old.organizer(key) as organizer:
            await organizer.put("/v1/invoice-details", json=SELLER | {"vat_id": "DE123456788"})
            order = (await old.order(event, 1, invoice={}))["registration"]["id"]
            await organizer.post(f"/v1/registrations/{order}/payments", json={"amount_minor": 2000})
        await old.stop()
        await new.start()
        try:
            await new.wait_until_replicated()
        finally:
            await new.stop()
        assert (await old.run("serve", "--port", "0"))[0] == 2

        assert "€20.00 paid, invoice GALA-0001" in (await old.run("restore", "--check"))[1]
        code, report = await old.doctor()
        assert code == 1
        assert "start it" not in report
        assert "unaccounted money: none" not in report
