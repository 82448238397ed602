"""The console's dialogs say whose payment is undone, and which prices a waiver lowers."""

import re

import pytest

from tests.support.console.browsing import running_console, submit_without_confirming
from tests.support.groups import GALA, GIFT, TABLE, TICKET, act, buy
from tests.support.platform import new_idempotency_key, order_body
from tests.support.rescheduling import open_event_client

pytestmark = pytest.mark.extended


async def test_undoing_a_payment_after_a_transfer_names_the_payer():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, GALA), await sign_in()
        ada = await buy(event, TICKET)
        await platform.public.post(
            f"/v1/registrations/{ada['link']}/transfer",
            json={"contact": order_body("Bob")["contact"]},
            headers={"idempotency-key": new_idempotency_key()},
        )
        (payment,) = (await event.read(ada))["payment"]["money"]
        path = f"{event.console}/people/{ada['id']}"
        await owner.open(path)
        await owner.send({"action": "take_back", "mistake": payment["id"], "amount": "40.00"}, path)
        assert owner.confirmation.startswith("Undo the payment of €40 by Ada?")


async def test_a_waiver_says_which_prices_it_lowers():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, GALA), await sign_in()
        ada = await event.order("Ada", [TICKET, GIFT])
        await act(event, ada, "payments", amount_minor=3000, source="at_door")
        path = f"{event.console}/people/{ada['id']}"
        dialog = " ".join(
            re.sub("<[^>]+>", " ", await submit_without_confirming(owner, path, action="enough")).split()
        )
        assert "Regular €30 instead of €40" in dialog
        assert "Gift €0 instead of €25" in dialog
        await owner.send({"action": "enough"}, path)
        assert (await event.read(ada))["payment"]["due_minor"] == 0


async def test_the_refund_of_a_returned_table_is_announced_only_to_its_buyer():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, GALA), await sign_in()
        ada = await buy(event, TABLE)
        await act(event, ada, "transfer", contact=order_body("Bob")["contact"], seat=2)
        await act(event, ada, "cancel")
        dialog = await submit_without_confirming(
            owner, f"{event.console}/people/{ada['id']}", action="return"
        )
        assert "1 person gets an e-mail" in dialog
