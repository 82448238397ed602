"""Each kind of debt, and where its work shows: at the provider, in an inbox or wallet, or in the API."""

from __future__ import annotations

import re
from collections.abc import Set

from tests.support.season.law import DECIDING, MAILING, PAYING, WORKING, Debt, Work
from tests.support.season.world import Order, Sale
from veltrix.domain.commands import Register
from veltrix.formats.encoding.encryption import decrypt_payload
from veltrix.formats.encoding.wire import decode_command

PASS_VISITS = 10


def mail(sale: Sale, order: Order, subject: str, needs: Set[str] = frozenset()) -> Debt:
    """One more mail whose subject begins with a pattern. `needs` is what the mail's cause needs."""
    order.mails[subject] += 1
    count, inbox = order.mails[subject], sale.season.installation.channel.inboxes[order.email]

    async def has_arrived() -> bool:
        return sum(bool(re.match(subject, received.subject)) for received in inbox.values()) >= count

    return Debt(Work.MAIL, f"{subject!r} to {order.email}", MAILING | needs, has_arrived)


def refund(sale: Sale, order: Order, task: str = "") -> Debt:
    """Exactly the order's `refunded_minor`. Only with a `task` may the refund wait for the organizer."""

    async def is_sent() -> bool:
        page = order.payment and sale.season.provider.page_of(order.payment)
        return bool(page) and page.refunded_minor == order.refunded_minor

    async def is_task() -> bool:
        listed = await sale.organizer.peek("/v1/tasks") or {"tasks": []}
        return any((each["kind"], each.get("event")) == (task, sale.event.id) for each in listed["tasks"])

    description = f"{order.refunded_minor} of {order.paid_minor} cents to {order.email}"
    return Debt(Work.REFUND, description, PAYING, is_sent, is_task if task else None)


def invoice(sale: Sale, order: Order) -> list[Debt]:
    """Invoices and credit notes that add up to what the organizer keeps, if the buyer wants an invoice."""

    async def adds_up() -> bool:
        listed = await sale.organizer.peek(f"/v1/registrations/{order.id}/invoices") or {"items": []}
        totals = [abs(each["total_minor"]) * (-1 if each["cancels"] else 1) for each in listed["items"]]
        return bool(totals) and sum(totals) == order.kept_minor

    needs = WORKING if order.refunded_minor else PAYING  # the first invoice follows the payment
    debt = Debt(Work.INVOICE, f"{order.kept_minor} cents for {order.email}", needs, adds_up)
    return [debt] if order.wants_invoice else []


def visits(sale: Sale, order: Order) -> Debt:
    """All visits of a pass but those of its booked dates."""
    left = PASS_VISITS - len(order.dates)

    async def are_on_pass() -> bool:
        shown = await sale.organizer.peek(f"/v1/registrations/{order.id}")
        return shown is not None and shown["registration"]["card"]["left"] == left

    return Debt(Work.VISIT, f"{left} left for {order.email}", WORKING, are_on_pass)


def offer(sale: Sale, order: Order) -> Debt:
    """A reserved ticket for somebody on the waitlist."""

    async def is_reserved() -> bool:
        shown = await sale.organizer.peek(f"/v1/registrations/{order.id}")
        return shown is not None and shown["registration"]["status"] == "held"

    return Debt(Work.OFFER, f"a ticket for {order.email}", WORKING, is_reserved)


def wallet_update(sale: Sale, order: Order, **fields: str) -> list[Debt]:
    """These fields of `WalletPassContent`, if the buyer has a wallet pass."""

    async def is_shown() -> bool:
        return fields.items() <= sale.season.installation.wallet.tickets[order.id].items()

    debt = Debt(Work.WALLET, f"{fields} for {order.email}", WORKING | {"wallet"}, is_shown)
    return [debt] if order.in_wallet else []


def erasure(sale: Sale, order: Order) -> Debt:
    """A log in which the buyer's order cannot be decrypted any more."""
    engines = sale.season.installation.engines

    async def is_unreadable() -> bool:
        partition = (await engines.ledger.event(sale.event.id)).partition
        for offset in range(*await engines.log.bounds(partition)):
            (record,) = await engines.log.read(partition, offset, max_records=1, wait_s=0)
            command = decode_command(record.value)
            if command.event == sale.event.id and isinstance(command.body, Register):
                key = (await engines.vault.keys([command.payload.key_id])).get(command.payload.key_id)
                if (
                    person := decrypt_payload(command.payload, command.event, key)
                ) and person.email == order.email:
                    return False
        return True

    return Debt(Work.ERASURE, order.email, DECIDING, is_unreadable)
