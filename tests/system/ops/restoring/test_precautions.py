"""Tests that restoring an older backup reuses no invoice number, ticket code or payment reference, and pays
no bank refund twice.

Numbers issued after the backup are unknown, so each restore starts a new range: GALA-0002 becomes
GALA-<range>-0002. The restore's verdict is OPEN while it has open items for the organizer to resolve.
"""

from __future__ import annotations

import re
import shutil
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.filling.served import FULL_SCOPES, config_of, moved_clock, new_key, served
from tests.support.invoices.business import SELLER
from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import Platform, new_idempotency_key, order_body
from veltrix.adapters.sqlite.clock import WallClock
from veltrix.adapters.sqlite.lock import DataDirectoryLock
from veltrix.domain import limits
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.ops.payment_check import read_only_stores
from veltrix.ops.restore_check import check_restore
from veltrix.ops.restoring.restore import adopt_log, resolve_held_notices, restore
from veltrix.ops.stores import links_signer
from veltrix.ports.errors import Mismatch

PINNED_RULES = f"[processing]\nrules_version = {limits.BASE_RULES}\n"
LARGE_EVENT = TRANSFER_PAYMENT | {"slug": "gala", "pools": [{"key": "main", "capacity": 50}]}
RANGE_PREFIX = r"GALA-[0-9A-Z]{6}-"
DAY_S = 86_400


class Site:
    """One machine, whose data can be backed up and restored while it is stopped."""

    open_event, register = Platform.open_event, Platform.register

    def __init__(self, directory, clock):
        self.directory, self.clock = directory, clock
        self.config = config_of(directory)
        self.key = ""

    @asynccontextmanager
    async def running(self):
        self.key = self.key or await new_key(self.config, "acme", FULL_SCOPES)
        async with served(self.config) as connect:
            self.public, self.organizer = connect(), connect(authorization=f"Bearer {self.key}")
            assert (await self.organizer.put("/v1/invoice-details", json=SELLER)).is_success
            yield
        await self.clock.later(60)

    def back_up(self, name="backup"):
        shutil.copytree(self.config.data.directory, self.directory / name)

    def copy_backup_into_place(self, name="backup"):
        shutil.rmtree(self.config.data.directory)
        shutil.copytree(self.directory / name, self.config.data.directory)

    async def restore(self, name="backup"):
        self.copy_backup_into_place(name)
        report = await restore(self.config, lambda *_: None)
        assert report.can_start, report.reason
        return report

    async def buy(self, event, name):
        """Return a new registration that has an invoice and waits for its bank transfer."""
        response = await self.register(event, order_body(name, payment="transfer", invoice={}))
        assert response.is_success, response.text
        return response.json()["registration"]

    async def invoice_numbers(self, registration):
        response = await self.organizer.get(f"/v1/registrations/{registration['id']}/invoices")
        return [invoice["number"] for invoice in response.json()["items"]]

    async def sell(self, event, name):
        """Sell a ticket and return its invoice number."""
        (number,) = await self.invoice_numbers(await self.buy(event, name))
        return number


@pytest.fixture
async def site(tmp_path, monkeypatch):
    async with moved_clock() as clock:
        monkeypatch.setattr(WallClock, "now_ms", lambda _: clock.now_ms())
        yield Site(tmp_path, clock)


async def test_no_invoice_number_is_given_twice(site):
    """Each restore starts a new number range.

    That covers sales, credit notes, invoices requested before the backup and re-created events, even if the
    same backup is restored twice.
    """
    issued_numbers = []

    async def issue_invoices():
        """Issue four numbers: for a sale, a credit note, a waitlist promotion and a new event."""
        async with site.running():
            issued_numbers.append(await site.sell(event, "Bo"))
            await RefundFileClient(site, event).cancel(ada)
            issued_numbers.extend((await site.invoice_numbers(ada))[1:])
            await RefundFileClient(site, sold_out_event).cancel(confirmed)
            issued_numbers.extend(await site.invoice_numbers(waitlisted))
            issued_numbers.append(
                await site.sell(await site.open_event(**LARGE_EVENT | {"slug": "ball"}), "Cy")
            )

    async with site.running():
        event = await site.open_event(**LARGE_EVENT)
        sold_out_event = await site.open_event(
            **TRANSFER_PAYMENT | {"slug": "full", "pools": [{"key": "main", "capacity": 1}]}
        )
        ada = await site.buy(event, "Ada")
        confirmed = await order_by_transfer(site, sold_out_event, "Di")
        waitlisted = await site.buy(sold_out_event, "Ed")
    site.back_up()
    await issue_invoices()
    assert issued_numbers == ["GALA-0002", "GALA-0003", "FULL-0001", "BALL-0001"]
    await site.restore()
    site.back_up("restored")
    await issue_invoices()
    for name in ("backup", "restored"):
        await site.restore(name)
        await issue_invoices()
    assert len(set(issued_numbers)) == len(issued_numbers) == 16
    ranges = [issued_numbers[index].split("-")[1] for index in (4, 8, 12)]
    assert issued_numbers[4:] == [
        number.replace("-", f"-{name}-") for name in ranges for number in issued_numbers[:4]
    ]


async def test_adopting_a_new_log_starts_a_new_invoice_number_range(site):
    """The ledger may be older than the log that was lost."""
    async with site.running():
        event = await site.open_event(**LARGE_EVENT)
    for file in site.config.data.directory.glob("log.db*"):
        file.unlink()
    await adopt_log(site.config, lambda *_: None)
    async with site.running():
        assert re.fullmatch(f"{RANGE_PREFIX}0001", await site.sell(event, "Ada"))


@pytest.mark.parametrize("is_pinned", [False, True])
async def test_invoices_and_credit_notes_get_a_new_range_under_both_rules_versions(site, is_pinned):
    site.config = config_of(site.directory, PINNED_RULES)
    async with site.running():
        event = await site.open_event(**LARGE_EVENT)
        ada = await site.buy(event, "Ada")
    site.back_up()
    site.config = config_of(site.directory, PINNED_RULES if is_pinned else "")
    await site.restore()
    async with site.running():
        assert re.fullmatch(f"{RANGE_PREFIX}0002", await site.sell(event, "Bo"))
        await RefundFileClient(site, event).cancel(ada)
        assert re.fullmatch(f"{RANGE_PREFIX}0003", (await site.invoice_numbers(ada))[1])


async def test_lost_tickets_and_references_belong_to_nobody(site):
    """A lost buyer's code admits nobody, and their bank transfer pays for nobody else. An event without
    registrations can still be deleted."""
    async with site.running():
        event, unused = await site.open_event(**LARGE_EVENT), await site.open_event(slug="unused")
    site.back_up()
    buyers = []
    for name in ("Ada", "Bo", "Cy"):
        async with site.running():
            buyer = await RefundFileClient(site, event).create_paid_order(name, IBAN)
            ticket = links_signer(site.config).ticket_code(event, buyer["seats"][0]["number"], holder=1)
            buyers.append((buyer["payment"]["reference"], ticket))
        await site.restore()
    assert [len(set(values)) for values in zip(*buyers, strict=True)] == [3, 3]
    async with site.running():
        await RefundFileClient(site, event).create_paid_order("Di", IBAN)
        scan = {"ticket": buyers[-1][1], "scan_id": "scan-1"}
        response = await site.organizer.post(f"/v1/events/{event}/check-ins", json=scan)
        assert response.json()["type"].endswith("unknown_seat"), response.text
        assert (await site.organizer.post(f"/v1/events/{unused}/cancel")).is_success
        assert (await site.organizer.delete(f"/v1/events/{unused}")).is_success


async def test_restore_extends_a_hold_whose_bank_transfer_may_have_been_lost(site):
    """The hold would otherwise have expired by the time of the restore."""
    async with site.running():
        event = await site.open_event(**LARGE_EVENT)
        ada = await site.buy(event, "Ada")
    site.back_up()
    await site.clock.later(11 * DAY_S)
    report = await site.restore()
    assert [(item.kind, item.details) for item in report.open_items] == [
        ("bank_transfers", {"event": event, "registrations": 1})
    ]
    async with site.running():
        tasks = (await site.organizer.get(f"/v1/events/{event}/restore-tasks")).json()
        assert tasks["statements_due"]
        registration = (await site.organizer.get(f"/v1/registrations/{ada['id']}")).json()["registration"]
        assert (registration["status"], registration["version"]) == ("held", ada["version"] + 1)
        await RefundFileClient(site, event).import_transfer(ada, IBAN, euros=25)
        assert await site.invoice_numbers(ada) == ["GALA-0001"]
    assert (await restore(site.config, lambda *_: None)).passed


@pytest.mark.parametrize("days_left", [3, 30])
async def test_the_restore_names_the_real_end_of_a_hold(site, days_left):
    """No hold outlasts its event, so the extension by a week can be cut short."""
    start = datetime.fromtimestamp(site.clock.now_ms() / 1000, UTC) + timedelta(days=10 + days_left)
    times = {
        "starts_at": f"{start:%Y-%m-%dT%H:%M}",
        "ends_at": f"{start + timedelta(hours=2):%Y-%m-%dT%H:%M}",
    }
    async with site.running():
        ada = await site.buy(await site.open_event(**LARGE_EVENT | times), "Ada")
    site.back_up()
    await site.clock.later(10 * DAY_S)
    (item,) = (await site.restore()).open_items
    async with read_only_stores(site.config) as stores:
        deadline_ms = (await stores.queries.registration(ada["id"])).hold_deadline_ms
    days_held = round((deadline_ms - site.clock.now_ms()) / limits.DAY_MS)
    assert days_held == min(days_left, limits.HOLD_AFTER_RESTORE_DAYS)
    named_times_ms = map(parse_instant, re.findall(r"2\S+Z", f"{item.said} {item.remedy}"))
    assert max(named_times_ms) == deadline_ms


async def test_a_refund_by_bank_file_does_not_go_out_twice(site):
    """Ada's refund was owed at backup time.

    Bo's ticket was cancelled after the backup, and is cancelled again.
    """
    async with site.running():
        refund_client = RefundFileClient(site, await site.open_event(**LARGE_EVENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        bo = await refund_client.create_paid_order("Bo", IBAN)
        await refund_client.refund(ada)
    site.back_up()
    async with site.running():
        await refund_client.refund(bo)
        file = await refund_client.create_file()
        assert (await site.organizer.post(f"{refund_client.path}/refund-files/{file['id']}/sent")).is_success
    report = await site.restore()
    assert report.to_json()["verdict"] == "OPEN"
    assert [item.kind for item in report.open_items] == ["bank_refunds"]
    async with site.running():
        await refund_client.refund(bo)
        assert [refund["unconfirmed"] for refund in await refund_client.refunds()] == [True, True]
        assert (await refund_client.create_file())["type"].endswith("refunds_unconfirmed")
        path = f"{refund_client.path}/transfer-refunds/confirm"
        headers = {"idempotency-key": new_idempotency_key()}
        assert (await site.organizer.post(path, json={"sent": True}, headers=headers)).status_code == 204
        assert await refund_client.refunds() == []
        assert await refund_client.amount_due(ada) == 0
        assert await refund_client.amount_due(bo) == 0
    assert (await restore(site.config, lambda *_: None)).passed


async def test_the_verdict_can_be_read_without_a_new_restore(site):
    """Bo's order is lost, so Bo's transfer is an open item until the organizer dismisses it.

    Neither Ada's unpaid order nor unmatched payments from after the restore keep the verdict open.
    """

    async def open_kinds():
        return [item.kind for item in (await check_restore(site.config)).open_items]

    async with site.running():
        event = await site.open_event(**LARGE_EVENT)
        await site.buy(event, "Ada")
    site.back_up()
    async with site.running():
        reference = (await site.buy(event, "Bo"))["payment"]["reference"]
    await site.restore()
    async with site.running():
        first_invoice_number = await site.sell(event, "Cy")
        assert await open_kinds() == ["bank_transfers"]
        rows = f"Date,Amount,Payer,Purpose\n2031-01-02,7.00,Bo,{reference}\n"
        path, questions = f"/v1/bank-statements?event={event}", f"/v1/payment-questions?event={event}"
        headers = {"content-type": "text/csv"}
        assert (await site.organizer.post(path, content=rows, headers=headers)).is_success
        assert await open_kinds() == ["unclear_transfers"]
        (unmatched_payment,) = (await site.organizer.get(questions)).json()["items"]
        response = await site.organizer.post(
            f"/v1/payment-questions/{unmatched_payment['id']}/dismiss?event={event}", json={}
        )
        assert response.is_success, response.text
        reference = (await site.buy(event, "Eve"))["payment"]["reference"]
        day = datetime.now(UTC).date() + timedelta(days=2)
        rows = f"Date,Amount,Payer,Purpose\n{day},999.00,Eve,{reference}\n{day},33.00,Fay,Rent\n"
        assert (await site.organizer.post(path, content=rows, headers=headers)).is_success
        assert len((await site.organizer.get(questions)).json()["items"]) == 2
        assert (await check_restore(site.config)).passed
        assert (await site.sell(event, "Di")).split("-")[1] == first_invoice_number.split("-")[1]
    with (
        DataDirectoryLock(site.config.data.directory),
        pytest.raises(Mismatch, match="veltrix notice release"),
    ):
        await resolve_held_notices(site.config, send=True)
    (site.config.data.directory / "restoring").write_text("{}")
    assert (await check_restore(site.config)).to_json()["verdict"] == "FAIL"
