"""Courses that are paid by bank transfer."""

import re
from contextlib import asynccontextmanager

from tests.support.house import a_house, strong_key
from tests.support.invoices.business import SELLER
from tests.support.payments.questions import Desk
from tests.support.series.courses import a_course
from tests.support.series.priced_dates import PRICED

ACCOUNT = PRICED["payment"]["transfer"]


async def booked(house, rules=None, **more):
    """Somebody books a course of six dates on its page, which has no other way to pay: the page that they
    see then, the ids of their dates, and the desk of the first one."""
    series, events = await a_course(house, payment={"transfer": ACCOUNT}, **(rules or {}))
    form = {"ticket": "std"} | {f"d.{each}": "1" for each in events}
    page = f"/e/acme/{series}/dates"
    assert "Your order is confirmed right away" in (await house.public.get(page, params=form)).text
    form |= {"key": strong_key(), "name": "Ada Lovelace", "email": "ada@example.org", **more}
    own = (await house.public.post(page, data=form)).headers["location"]
    link = own.split("/r/")[1].partition("?")[0]
    dates = (await house.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
    assert {each["status"] for each in dates} == {"confirmed"}
    return own, [each["registration"] for each in dates], Desk(house, events[0])


@asynccontextmanager
async def a_school(**changes):
    """A house whose organizer writes invoices."""
    async with a_house(partitions=3, **changes) as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        yield house


def reference_on(page):
    """The only payment reference of a page."""
    (found,) = set(re.findall(r"Reference</dt>\s*<dd>\s*<b[^>]*>([^<]+)", page))
    return found
