"""Creates the damage that release 1.1.0 left, so that a recording has what the update's repairs store."""

from __future__ import annotations

from contextlib import AbstractContextManager
from pathlib import Path
from unittest.mock import patch

from tests.support.filling.money import COMPANY, MERCHANT, PAID_EVENT, SELLER
from tests.support.filling.name_expiry import OLDEST_ORDERS_MS, sell_old_events
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.served import URL, AdjustableClock, config_of, served, started
from tests.support.platform import new_idempotency_key
from veltrix.adapters.sqlite import SqliteLedger
from veltrix.app.embedded import embedded
from veltrix.domain.history.vat import without_vat_history
from veltrix.domain.values import replace
from veltrix.ports.ledger import Changes

LOSING_RULES = 14
PAID_AT_DOOR = PAID_EVENT | {"payment": {"at_door": True}}
REPAIR_TASKS = {"repaired_vat", "wrong_invoices", "unseen_consents"}


async def leave_damage(directory: Path, settings: str, keys: dict[str, str], clock: AdjustableClock) -> None:
    """Lose a VAT history, a postponement and an invoice address, and record a consent that nobody saw.

    The oldest orders are placed first, because neither the rules version nor the log's time can go back.
    """
    config = config_of(directory, f"{settings}[processing]\nrules_version = {LOSING_RULES}\n")
    await clock.later(-OLDEST_ORDERS_MS / 1000)
    async with served(config) as connect:
        platform = RemotePlatform(connect, URL, "", clock.later, mails=dict, keys=keys)
        await sell_old_events(platform, clock.now_ms())
    await clock.later(OLDEST_ORDERS_MS / 1000)
    with _losing_vat_histories():
        async with embedded(config, 8080) as server, started(server) as connect:
            platform.reconnect(connect)
            await platform.api(MERCHANT, "PUT", "/v1/invoice-details", SELLER)
            buyer = await _sell_before_vat_change(platform)
            await _cancel_postponed_event(platform)
            await _book_reworded_consent(platform)
            application = await _postpone_with_application(platform)
            registration = await server.ports.queries.registration(application)
            await server.registration.features.invoices.keys.destroy_request_key(registration)
        async with served(config) as connect:
            platform.reconnect(connect)
            await platform.post_action(buyer, "invoices", {"buyer": COMPANY}, who=MERCHANT)


async def wait_for_repairs(platform: RemotePlatform) -> None:
    """Wait until a platform with the newest rules has repaired or reported the damage."""

    async def has_tasks() -> bool:
        tasks = (await platform.api(MERCHANT, "GET", "/v1/tasks"))["tasks"]
        return {task["kind"] for task in tasks} >= REPAIR_TASKS

    async def has_postponement() -> bool:
        events = (await platform.api(MERCHANT, "GET", "/v1/events"))["items"]
        return any(event["status"] == "cancelled" and event.get("undated") for event in events)

    await platform.until(has_tasks)
    await platform.until(has_postponement)


def _losing_vat_histories() -> AbstractContextManager[object]:
    commit = SqliteLedger.commit

    async def commit_without_histories(ledger: SqliteLedger, changes: Changes) -> None:
        rows = [replace(row, event=without_vat_history(row.event)) for row in changes.events]
        await commit(ledger, replace(changes, events=rows))

    return patch.object(SqliteLedger, "commit", commit_without_histories)


async def _sell_before_vat_change(platform: RemotePlatform) -> str:
    """Return an order at 19%, whose event has 7% for later sales."""
    event = await platform.create_event(MERCHANT, "tasting", **PAID_AT_DOOR)
    buyer = await platform.register_guest(event, "Vito Vat")
    change = {"categories": [PAID_EVENT["categories"][0] | {"tax_percent": 7}], "keep_sold_vat": True}
    await platform.api(MERCHANT, "PATCH", f"/v1/events/{event}", change)
    return str(buyer["id"])


async def _cancel_postponed_event(platform: RemotePlatform) -> None:
    event = await platform.create_event(MERCHANT, "regatta")
    for action in ("postpone", "cancel"):
        await platform.api(MERCHANT, "POST", f"/v1/events/{event}/{action}", {})


async def _book_reworded_consent(platform: RemotePlatform) -> None:
    """Book two dates with one yes, although their questions name different sponsors."""

    def form(sponsor: str) -> dict[str, object]:
        return {"questions": [{"key": "sponsor", "label": f"Tell {sponsor}", "kind": "consent"}]}

    first = await platform.create_event(MERCHANT, "salon", form=form("Harbour Ltd"))
    _, dates = await platform.repeat_weekly(MERCHANT, first, 2)
    reworded = {"form": form("Lighthouse Ltd") | {"version": 2}}
    await platform.api(MERCHANT, "PATCH", f"/v1/events/{dates[1]}", reworded)
    order = {"seats": [{"category": "seat"}], "answers": {"sponsor": True}}
    booking = {
        "contact": {"name": "Una Unseen", "email": "una@example.org"},
        "dates": [order | {"event": date} for date in dates],
    }
    await platform.api("", "POST", "/v1/bookings", booking, idempotency_key=new_idempotency_key())


async def _postpone_with_application(platform: RemotePlatform) -> str:
    """Return an application that asks for an invoice."""
    event = await platform.create_event(MERCHANT, "retreat", needs_approval=True, **PAID_AT_DOOR)
    application = await platform.register_guest(event, "Adda Address", invoice=COMPANY)
    await platform.api(MERCHANT, "POST", f"/v1/events/{event}/postpone", {})
    return str(application["id"])
