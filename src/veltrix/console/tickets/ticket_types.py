"""The tickets and extras of an event as organizers see them.

The API has a category for each price, and the next one comes `after` it. Organizers see one ticket whose
price changes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any, NamedTuple

EVENT = Mapping[str, Any]
CATEGORY = dict[str, Any]
_SAME = ("hidden", "needs_code", "tax_percent", "summary", "opens_at", "price.currency")


class Kind(NamedTuple):
    """A ticket or an extra. `steps` are the categories with its first prices, `last` is the one with the last
    price, and `pool` limits only this ticket; empty without a limit."""

    steps: tuple[CATEGORY, ...]
    last: CATEGORY
    pool: str

    @property
    def key(self) -> str:
        """The key of the category that stays."""
        return str(self.last["key"])

    @property
    def categories(self) -> tuple[CATEGORY, ...]:
        """All its categories, in the order in which they are sold."""
        return (*self.steps, self.last)

    @property
    def keys(self) -> list[str]:
        """The keys of all its categories."""
        return [each["key"] for each in self.categories]


def kinds_of(event: EVENT, *, extras: bool) -> list[Kind]:
    """The tickets of an event, or its extras."""
    wanted = [each for each in event["categories"] if (each["addon_to"] is not None) == extras]
    followers = Counter(each["after"] for each in wanted)
    uses = Counter(pool for each in event["categories"] for pool in each["pools"])
    by_key = {each["key"]: each for each in wanted}
    before = {
        each["key"]: by_key[each["after"]]
        for each in wanted
        if followers[each["after"]] == 1 and _is_price_of(by_key.get(each["after"]), each, uses)
    }
    inner = {each["key"] for each in before.values()}
    house = house_pool(event)
    made = []
    for last in wanted:
        if last["key"] not in inner:
            steps = _steps(last, before)
            own = [pool for pool in last["pools"] if uses[pool] == len(steps) + 1 and pool != house]
            made.append(Kind(steps, last, next(iter(own), "")))
    return made


def house_pool(event: EVENT) -> str:
    """The pool that all tickets share, such as the hall; empty if there is none."""
    tickets = [each for each in event["categories"] if each["addon_to"] is None]
    shared = (pool["key"] for pool in event["pools"] if all(pool["key"] in each["pools"] for each in tickets))
    return next(shared, "")


def step_pool(step: CATEGORY, last: CATEGORY) -> str:
    """The pool that says how many are sold at an earlier price; empty if only a date does."""
    return next((pool for pool in step["pools"] if pool not in last["pools"]), "")


def closed_to_public(event: EVENT) -> set[str]:
    """The categories that people get only with a code."""
    if event["needs_access_code"]:
        return {each["key"] for each in event["categories"]}
    locks = (each for each in (*event["access_codes"], *event["code_batches"]) if each["locks"])
    locked = {key for each in locks for key in each["categories"]}
    return locked | {each["key"] for each in event["categories"] if each["needs_code"]}


def on_sale(event: EVENT, now_ms: int, *, with_code: bool = False) -> bool:
    """Whether people can buy a ticket, now or later: those without a code, or `with_code` anybody."""
    closed = set() if with_code else closed_to_public(event)
    return any(
        each["addon_to"] is None
        and (with_code or not each["hidden"])
        and each["key"] not in closed
        and not is_over(each, now_ms)
        for each in event["categories"]
    )


def is_over(category: Mapping[str, Any], now_ms: int) -> bool:
    """Whether it is no longer sold. A time that cannot be read is the API's to refuse."""
    try:
        return datetime.fromisoformat(category["closes_at"]).timestamp() * 1000 <= now_ms
    except (TypeError, ValueError):
        return False


def _steps(last: CATEGORY, before: Mapping[str, CATEGORY]) -> tuple[CATEGORY, ...]:
    """The categories that come before this one."""
    found: list[CATEGORY] = []
    at = last["key"]
    while at in before and len(found) < len(before):
        found.insert(0, before[at])
        at = before[at]["key"]
    return tuple(found)


def _is_price_of(step: CATEGORY | None, last: CATEGORY, uses: Counter[str]) -> bool:
    """Whether a category is only an earlier price of another one, and not a ticket of its own."""
    if step is None or step["minimum_minor"] is not None or _shared(step) != _shared(last):
        return False
    own = [pool for pool in step["pools"] if pool not in last["pools"]]
    return set(last["pools"]) <= set(step["pools"]) and len(own) <= 1 and all(uses[pool] == 1 for pool in own)


def _shared(category: CATEGORY) -> list[Any]:
    return [_at(category, name.split(".")) for name in _SAME]


def _at(value: Any, path: Iterable[str]) -> Any:
    for name in path:
        value = value[name]
    return value
