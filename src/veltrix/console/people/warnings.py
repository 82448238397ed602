"""What is wrong with a registration, and the ways out that its page offers."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any, NamedTuple
from urllib.parse import urlencode

from veltrix.console.common.original_payers import owed_to_giver
from veltrix.console.common.pages import Visitor
from veltrix.domain.money.bank_refunds import CURRENCY
from veltrix.formatting.formats import amount, format_amount_input, format_short_instant

_ACTIVE = ("confirmed", "held", "waitlisted")


class Way(NamedTuple):
    """A way out: the action of a form with its hidden fields, or a link."""

    text: str
    action: str = ""
    link: str = ""
    fields: tuple[tuple[str, str], ...] = ()


class Ask(NamedTuple):
    """What somebody has to decide."""

    title: str
    text: str
    ways: tuple[Way, ...] = ()


async def asks_of(
    visitor: Visitor,
    event: dict[str, Any],
    view: dict[str, Any],
    online: list[dict[str, Any]],
    together: dict[str, Any],
    now_ms: int,
) -> list[Ask]:
    """What is wrong with a registration, the most important first. `online` are its online payments, and
    `together` the dates that were booked with it."""
    it = view["registration"]
    if view["contact"] is None:
        return []
    asks = (
        list(_for_all_dates(visitor, it, together))
        or ([] if _failed(it, online) else list(_back_for_all_dates(visitor, event, it, together)))
        or list(_money(visitor, event, it, online, now_ms))
    )
    if it["status"] not in _ACTIVE:
        return asks
    words = visitor.text["asks"]
    path = f"/v1/events/{event['id']}/registrations"
    returned = await visitor.api.get(path, registrations=it["id"], mail="returned", limit=1)
    email = view["contact"]["email"]
    if returned["total"]:
        blocked = f"/console/suppressions?{urlencode({'find': email})}"
        correct = () if event["status"] == "cancelled" else (Way(words["correct"], link="?open=edit#edit"),)
        ways = (*correct, Way(words["works"], link=blocked))
        asks.insert(0, Ask(words["returned"], words["returned_text"].format(email=email), ways))
    found = await visitor.api.get(path, q=email, status=",".join(_ACTIVE), limit=20)
    for each in found["items"]:
        if each["id"] != it["id"] and each["contact"] and each["contact"]["email"].lower() == email.lower():
            link = f"/console/events/{event['id']}/people/{each['id']}"
            asks.append(Ask(words["twice"], words["twice_text"], (Way(words["look"], link=link),)))
    return asks


def _for_all_dates(visitor: Visitor, it: dict[str, Any], together: dict[str, Any]) -> Iterator[Ask]:
    """The transfer that somebody owes for several dates."""
    payment, due_minor, words = it.get("payment") or {}, together["due_minor"], visitor.text["asks"]
    if (
        len(together["dates"]) > 1
        and due_minor
        and payment.get("method") == "transfer"
        and payment["due_minor"] >= 0
    ):
        shown = (due_minor, together["currency"], visitor.language)
        whole = (("amount", format_amount_input(*shown)), ("source", "transfer"))
        ways = (Way(words["remind"], "remind"), Way(words["arrived_all"], "paid_all", fields=whole))
        text = f"{words['due_together']} {words['arrived_told']}"
        yield Ask(words["due"].format(amount=amount(*shown)), text, ways)


def _back_for_all_dates(
    visitor: Visitor, event: dict[str, Any], it: dict[str, Any], together: dict[str, Any]
) -> Iterator[Ask]:
    """The one decision, or the one refund, for dates that were given back. What is on its way online needs
    neither."""
    refund, words = together.get("refund"), visitor.text["asks"]
    if refund is None or (refund["online"] and not refund["undecided"]):
        return
    owed, kept, promised = (
        (minor, together["currency"], visitor.language)
        for minor in (
            refund["refund_minor"],
            refund["keepable_minor"],
            refund["refund_minor"] - refund["keepable_minor"],
        )
    )
    whole = ("amount", format_amount_input(*owed))
    ways = [
        Way(words["give_online"], "return_all", fields=(whole,))
        if refund["online"]
        else Way(words["given_back"], "paid_all", fields=(whole, ("refund", "1")))
    ]
    said = [words["due_together"], words["online_text" if refund["online"] else "give_back_text"]]
    if refund["keepable_minor"]:
        ways.append(Way(words["keep"], "keep_all", fields=(("amount", format_amount_input(*kept)),)))
    if not refund["online"]:
        ways += _to_bank_file(visitor, event, it)
    if refund["undecided"] and refund["keepable_minor"] < refund["refund_minor"]:
        said.append(words["promised"].format(amount=amount(*promised)))
    title = words["undecided" if refund["undecided"] else "give_back"].format(amount=amount(*owed))
    yield Ask(title, " ".join(said), tuple(ways))


def _money(
    visitor: Visitor, event: dict[str, Any], it: dict[str, Any], online: list[dict[str, Any]], now_ms: int
) -> Iterator[Ask]:
    """What is owed, by whom."""
    payment, words = it.get("payment") or {}, visitor.text["asks"]
    due_minor, currency = payment.get("due_minor", 0), payment.get("currency", "")

    def money(minor: int) -> str:
        return amount(minor, currency, visitor.language)

    if due_minor < 0:
        left_minor, promised_minor = payment.get("undecided_minor", 0), payment.get("promised_minor", 0)
        rest, kept = [
            (("amount", format_amount_input(minor, currency, visitor.language)),)
            for minor in (left_minor, left_minor - promised_minor)
        ]
        keep = (Way(words["keep"], "keep", fields=kept),) if left_minor > promised_minor else ()
        title = words["undecided" if left_minor else "give_back"].format(amount=money(-due_minor))
        said = f" {words['promised'].format(amount=money(promised_minor))}" if promised_minor else ""
        if _goes_online(it, online):
            give = (Way(words["give_online"], "return", fields=rest),) if left_minor else ()
            yield Ask(title, words["online_text" if left_minor else "online_soon"] + said, (*give, *keep))
            return
        back = (("amount", format_amount_input(-due_minor, currency, visitor.language)), ("refund", "1"))
        given = Way(words["given_back"], "paid", fields=back)
        for giver in [each["owed_to"] for each in _failed(it, online) if each["owed_to"]][:1]:
            said += f" {owed_to_giver(visitor, giver)}"
        disputed = _failed(it, [each for each in online if each["disputed"]])
        ways = (given, *keep, *_to_bank_file(visitor, event, it))
        yield Ask(title, words["disputed_text" if disputed else "give_back_text"] + said, ways)
    elif due_minor > 0 and event["status"] != "cancelled" and _is_awaited(event, payment, now_ms):
        remind = Way(words["remind"], "remind")
        if payment["paid_minor"]:
            title = words["missing"].format(amount=money(due_minor))
            arrived = {"paid": money(payment["paid_minor"]), "total": money(payment["total_minor"])}
            text = f"{words['arrived'].format(**arrived)} {words['accept_told']}"
            yield Ask(title, text, (remind, Way(words["accept"], "enough")))
            return
        text = words["arrived_told"]
        if it["hold_deadline"]:
            until_ms = round(datetime.fromisoformat(it["hold_deadline"]).timestamp() * 1000)
            until = words["until"].format(
                time=format_short_instant(until_ms, event["time_zone"], visitor.language)
            )
            text = f"{until} {text}"
        whole = ("amount", format_amount_input(due_minor, currency, visitor.language))
        how = (("source", "transfer"),) if payment["method"] == "transfer" else ()
        paid = Way(words["arrived_all"], "paid", fields=(whole, *how))
        yield Ask(words["due"].format(amount=money(due_minor)), text, (remind, paid))


def _to_bank_file(visitor: Visitor, event: dict[str, Any], it: dict[str, Any]) -> Iterator[Way]:
    """The way to the refunds by transfer, if somebody paid so. Files for the bank are in euros."""
    payment = it.get("payment") or {}
    ways = {payment.get("method"), *(each["source"] for each in payment.get("money", ()))}
    if "transfer" in ways and payment["currency"] == CURRENCY:
        yield Way(visitor.text["asks"]["bank_file"], link=f"/console/events/{event['id']}/payments/refunds")


def _is_awaited(event: dict[str, Any], payment: dict[str, Any], now_ms: int) -> bool:
    """Whether the organizer waits for what is due. What is paid at the door is missed only afterwards."""
    if payment["method"] == "at_door":
        return datetime.fromisoformat(event["end_time"]).timestamp() * 1000 <= now_ms
    return bool(payment["method"] == "transfer" or (payment["method"] == "online" and payment["paid_minor"]))


def _goes_online(it: dict[str, Any], online: list[dict[str, Any]]) -> bool:
    """Whether all that is owed to somebody can go back through the payment provider. After a refund that
    failed, it may have to go another way."""
    payment = it["payment"]
    left_minor = sum(
        each.get("give_back_minor", 0) for each in payment.get("money", ()) if each["source"] == "provider"
    )
    return left_minor >= -payment["due_minor"] and not _failed(it, online)


def _failed(it: dict[str, Any], online: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The refunds that the provider could not make for a registration, and whose money is still here."""
    refunds = [refund for each in online for refund in each["refunds"]]
    return [each for each in refunds if each["owed"] and each["registration"] == it["id"]]
