"""Creates sample data for names that expire: one person is erased, and another one is announced.

Call the functions in order. The erasure begins when the services start during `without_notice`.
"""

from __future__ import annotations

from contextlib import AbstractContextManager
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

from tests.support.filling.money import MERCHANT
from tests.support.filling.platform import RemotePlatform
from veltrix.domain import limits
from veltrix.domain.values import replace
from veltrix.features.people.expiry_records import NameExpiry

OLDEST_ORDERS_MS = 80 * limits.DAY_MS
"""How long before the expiry `sell_old_events` must run."""


async def sell_old_events(platform: RemotePlatform, now_ms: int) -> None:
    """Sell one event that will have been over for two months, and another one for one month."""
    now = datetime.fromtimestamp(now_ms / 1000, UTC)
    for slug, name, days in (("oldest", "Xenia Expired", 2), ("older", "Anouk Announced", 35)):
        day = (now + timedelta(days=days)).date()
        event = await platform.create_event(MERCHANT, slug, starts_at=f"{day}T10:00", ends_at=f"{day}T12:00")
        await platform.register_guest(event, name)


async def announce_expiry(platform: RemotePlatform, months: int) -> None:
    await platform.api(MERCHANT, "PUT", "/v1/name-expiry", {"months": months})
    await _wait_for(platform, "announced")


def without_notice() -> AbstractContextManager[object]:
    return patch.object(NameExpiry, "counted_down", lambda setting, *_: replace(setting, notice_left_ms=0))


async def wait_for_erasure(platform: RemotePlatform) -> None:
    await _wait_for(platform, "last_batch")


async def _wait_for(platform: RemotePlatform, field: str) -> None:
    async def is_set() -> bool:
        return bool((await platform.api(MERCHANT, "GET", "/v1/name-expiry"))[field])

    await platform.until(is_set)
