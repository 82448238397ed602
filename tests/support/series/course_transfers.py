"""Helpers for booking a course (a series sold only as a whole) and paying by bank transfer."""

import re
from contextlib import asynccontextmanager

from tests.support.invoices.business import SELLER
from tests.support.payments.questions import EventPaymentsClient
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.series.courses import create_course_series
from tests.support.series.priced_dates import PRICED

ACCOUNT = PRICED["payment"]["transfer"]


async def book_course_by_transfer(platform, rules=None, **fields):
    """Book a course of six dates through its web form.

    Return the order page's path, the registration ids, and a payments client for the first date.
    """
    series, events = await create_course_series(platform, payment={"transfer": ACCOUNT}, **(rules or {}))
    form = {"ticket": "std"} | {f"d.{event}": "1" for event in events}
    page = f"/e/acme/{series}/dates"
    assert "Your order is confirmed right away" in (await platform.public.get(page, params=form)).text
    form |= {"key": new_idempotency_key(), "name": "Ada Lovelace", "email": "ada@example.org", **fields}
    order_path = (await platform.public.post(page, data=form)).headers["location"]
    link = order_path.split("/r/")[1].partition("?")[0]
    dates = (await platform.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
    assert {date["status"] for date in dates} == {"confirmed"}
    return order_path, [date["registration"] for date in dates], EventPaymentsClient(platform, events[0])


@asynccontextmanager
async def invoicing_platform(**changes):
    """Run a platform whose organizer has set up invoicing."""
    async with running_platform(partitions=3, **changes) as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        yield platform


def reference_on(page):
    """Return the only payment reference on a page."""
    (reference,) = set(re.findall(r"Reference</dt>\s*<dd>\s*<b[^>]*>([^<]+)", page))
    return reference
