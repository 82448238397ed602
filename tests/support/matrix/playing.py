"""Runs the test cases (cells) of the combinatorial sales tests concurrently in virtual time.

Each cell has its own event. A buyer begins one way to get tickets, such as joining the waitlist. Then an
interlude happens, such as the cancellation of one of the event's days. The buyer finishes the purchase, and
the result is compared with the prediction of `model.py`.

All cells share one clock, so a cell waits by yielding the time at which it wants to continue.
`expect(description, actual, expected)` raises `ModelMismatchError` if the two values differ.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from datetime import datetime, timedelta

from tests.support.matrix import checks
from tests.support.matrix.axes import Way
from tests.support.matrix.cells import DRAW_DELAY, Cell
from tests.support.matrix.exceptions import UnsupportedField, differences_of
from tests.support.matrix.model import Model, Outcome
from tests.support.matrix.sales import BEFORE_EVENT, DAYS, LAST_DAY, Json
from tests.support.matrix.scripts import SCRIPTS
from tests.support.matrix.shop import (
    BACKGROUND_WORK_S,
    Client,
    Mail,
    ModelMismatchError,
    RefusedError,
    Shop,
    expect,
)
from tests.support.matrix.ways_out import play_ending
from tests.support.money_stories.in_process import run_in_process
from tests.support.money_stories.player import SELLER
from tests.support.money_stories.transport import Transport

Timeline = AsyncIterator[datetime]
"""A running cell, which yields each point in time at which it must be resumed."""
PAUSE = timedelta(minutes=5)
"""A wait long enough for all delayed effects of a change."""


def find_mismatches(cells: Sequence[Cell]) -> list[str]:
    """Run the cells, and describe the first mismatch of each cell that differs from the model."""
    return run_in_process(0, lambda transport: _play_all(transport, cells))


async def _play_all(transport: Transport, cells: Sequence[Cell]) -> list[str]:
    client = Client(transport)
    mismatches = []
    await client.request("PUT", "/v1/invoice-details", SELLER)
    await client.request("PUT", "/v1/payment-account", transport.provider.account)
    timelines = {cell: _play(Shop(client, cell)) for cell in cells}
    resume_times = dict.fromkeys(cells, transport.now())

    async def resume(cell: Cell) -> None:
        del resume_times[cell]
        try:
            if moment := await anext(timelines[cell], None):
                resume_times[cell] = moment
        except (ModelMismatchError, RefusedError) as error:
            mismatches.append(f"{cell}: {error}")

    while resume_times:
        earliest = min(resume_times.values())
        transport.skip(max(earliest - transport.now(), timedelta()))
        await asyncio.sleep(BACKGROUND_WORK_S)
        await asyncio.gather(*(resume(cell) for cell, moment in resume_times.items() if moment == earliest))
    return sorted(mismatches) + transport.new_errors()


async def _play(shop: Shop) -> Timeline:
    cell = shop.cell
    # `differences_of` returns the known exceptions to the usual rules for this way to get tickets.
    model = Model(cell, differences_of(cell.way))
    script = SCRIPTS[cell.way](shop)
    # An excluded cell is an unsupported combination: the platform must refuse its set-up or its interlude.
    try:
        await shop.set_up()
        if model.is_excluded:
            await shop.play_interlude()
    except RefusedError:
        if model.is_excluded:
            return
        raise
    expect("declared to be refused at set-up", model.is_excluded, False)
    # The script is a generator: its first part runs before the interlude, and the rest afterwards.
    await anext(script)
    yield BEFORE_EVENT - PAUSE  # unpaid reservations expire
    yield cell.interlude.until
    await shop.play_interlude()
    yield cell.interlude.until + PAUSE
    outcome = model.outcome()  # None if the purchase must be refused
    earlier_mail_count = len(await shop.mails())
    orders_before = [] if outcome else await shop.orders()
    try:
        await anext(script, None)
    except RefusedError:
        if outcome:
            raise
    yield cell.interlude.until + DRAW_DELAY + PAUSE
    mails = await shop.mails()
    orders = await shop.orders()
    if outcome is None:
        checks.check_refusal(shop, orders_before, orders, mails)
        return
    async for moment in _use_tickets(
        shop, list(filter(checks.active_items_of, orders)), mails[earlier_mail_count:], outcome
    ):
        yield moment


async def _use_tickets(shop: Shop, orders: list[Json], mails: list[Mail], outcome: Outcome) -> Timeline:
    """Check the buyer's mail, then pay, get an invoice, return one ticket, and check in with the other."""
    way, interlude = shop.cell.way, shop.cell.interlude
    dates = [shop.events.index(order["event"]) for order in orders]
    expect("dates with tickets", dates, [0, 1] if way is Way.SEVERAL_DATES else [0])
    for order in orders:
        await checks.check_order(shop, order, outcome)
    mails = [mail for mail in mails if "billing documents" not in mail.text]
    checks.check_mailed_amounts(orders, mails)
    next_start = checks.check_mailed_times(shop, outcome, mails)
    for order in orders:
        if checks.amount("due", order) > 0:
            await shop.record_payment(order)
    # The buyer accesses the order with the secret token from the mailed link.
    buyer_path = "/v1/registrations/" + await shop.find_in_mails(r"/r/(r1\w+)")
    if outcome.total_minor:
        was_requested = "invoice" in shop.sale.order and UnsupportedField("invoice") not in differences_of(
            way
        )
        await checks.check_invoice(shop, orders, was_requested=was_requested)
    order = (await shop.get(buyer_path, public=True))["registration"]
    expect("the status after paying", order["status"], "confirmed")
    if shop.cell.ending:
        async for moment in play_ending(shop, orders[0], outcome.refund_minor):
            yield moment
        return
    # Return a ticket only if another one remains, the event is still ahead, and no day was cancelled.
    if len(outcome.tickets) > 1 and interlude.until == BEFORE_EVENT and not interlude.cancels_day:
        await checks.check_return(shop, buyer_path, order, outcome)
    code = [item["ticket"] for item in checks.active_items_of(order) if "ticket" in item][-1]
    if next_start:
        yield next_start
        expect("admitted at the mailed time", await checks.door_admits(shop, code), True)
    if LAST_DAY in shop.sale.days:
        yield DAYS[LAST_DAY]
        is_valid = DAYS[LAST_DAY] in outcome.tickets[-1].starts
        expect("admitted on the last day", await checks.door_admits(shop, code), is_valid)
