"""After a transfer, the dialogs for refunds and undone payments name and count the people who get a mail."""

import re

import pytest

from tests.support.console.browsing import signed_in
from tests.support.invitations import InvitingOrganizer
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import Buyer, restorable_shop
from tests.support.platform import order_body

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

TICKET_TYPES = [
    {"key": "std", "price": {"amount_minor": 2500}},
    {"key": "table", "price": {"amount_minor": 2500}, "admits": 4},
    {"key": "meal", "price": {"amount_minor": 1000}, "addon_to": []},
]
FORMS = {
    "online refund": {"action": "give_back", "amount": "5"},
    "refund": {"action": "paid", "refund": "1", "amount": "5", "cost_less": "1"},
    "refund that is due again": {"action": "paid", "refund": "1", "amount": "5"},
    "full refund": {"action": "paid", "refund": "1", "cost_less": "1"},
    "undo": {"action": "take_back", "amount": "25"},
    "return": {"action": "return"},
    "keep": {"action": "keep"},
}


async def transferred_order(shop, case, *, online):
    """Ada pays, and passes a ticket or a seat on to Bob. Return the id of the order that he is in."""
    tickets = [{"category": "table" if case == "a seat" else "std"}] * (2 if case == "one of two" else 1)
    body = order_body("Ada") | {"seats": tickets}
    placed = (await shop.platform.register(shop.event, body | {"payment": "online"})).json()
    ada = Buyer(placed["registration"]["id"], placed["link"])
    path = f"/v1/registrations/{ada.id}"
    if online:
        await shop.pay(await shop.check_out(ada))
    else:
        await shop.post(f"{path}/payments", amount_minor=2500 * len(tickets), source="transfer")
    ticket = {"seat": 2} if case in ("a seat", "one of two") else {}
    await shop.post(f"{path}/transfer", contact=order_body("Bob")["contact"], **ticket)
    if case == "two payers":
        await shop.post(f"{path}/addons", seat=1, category="meal")
        await shop.post(f"{path}/payments", amount_minor=1000, source="at_door")
    return (await shop.get(f"/v1/events/{shop.event}/registrations"))["items"][-1]["id"]


@pytest.mark.parametrize("case", ["the ticket", "one of two", "a seat", "two payers"])
@pytest.mark.parametrize("form", FORMS)
@in_simulated_time
async def test_the_dialog_names_and_counts_who_gets_a_mail(form, case):
    async with restorable_shop(categories=TICKET_TYPES, refund_steps=[]) as shop:
        harness = InvitingOrganizer(shop.platform, shop.event)
        await harness.notification.start()
        try:
            order = await transferred_order(shop, case, online=form == "online refund")
            if form in ("return", "keep"):
                await shop.post(f"/v1/registrations/{order}/cancel")
            await shop.settle()
            balance = (await shop.get(f"/v1/registrations/{order}"))["registration"]["payment"]
            payment = balance["money"][0]
            fields = FORMS[form] | {
                "payment": payment.get("reference") or "",
                "mistake": payment.get("id", ""),
            }
            if "amount" not in fields:
                fields["amount"] = str(balance["paid_minor"] // 100)
            owner, earlier = await signed_in(shop.platform, shop._members), len(harness.mailbox.sent)
            await owner.open(f"/console/events/{shop.event}/people/{order}")
            await owner.send(fields)
            await shop.settle()
        finally:
            await harness.notification.stop()
        recipients = {mail.recipient for mail in list(harness.mailbox.sent.values())[earlier:]}
        title = owner.confirmation.partition("?")[0]
        assert {f"{name.lower()}@example.org" for name in re.findall("Ada|Bob", title)} == recipients
        assert int(re.search(r"(\d) (person gets|people get)", owner.confirmation)[1]) == len(recipients)


@in_simulated_time
async def test_an_online_refund_suggests_only_its_payers_share():
    async with restorable_shop(categories=TICKET_TYPES, refund_steps=[]) as shop:
        ada = await shop.buy("Ada", tickets=2)
        path = f"/v1/registrations/{ada.id}"
        await shop.post(f"{path}/transfer", contact=order_body("Bob")["contact"])
        await shop.post(f"{path}/addons", seat=2, category="meal")
        await shop.post(f"{path}/payments", amount_minor=1000, source="at_door")
        await shop.post(f"{path}/cancel", seat=2)
        dialog = await shop.console(f"/people/{ada.id}?open=give_back&payment={ada.payment}")
        assert re.search(r'name="amount"[^>]*value="([\d.]+)"', dialog)[1] == "25.00"
