"""Tests an order's referral and date of sale in the API: how they are stored, kept and shown."""

import csv
import json
from random import Random

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.released.contents import content_of
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import create_rebookable_series, fetch_registration
from tests.support.series.passes import post_as_holder
from tests.support.series.priced_series import accepted
from veltrix.domain import limits
from veltrix.domain.orders.referrals import clean_referral
from veltrix.ports.queries import Filter


@pytest.mark.parametrize(
    ("text", "referral"),
    [
        (" Spring  Newsletter!", "spring-newsletter"),
        ("news_2031-03.example.org).", "news_2031-03.example.org"),
        ("Gemeindeblätter", "gemeindeblätter"),
        ('=HYPERLINK("x")', "hyperlink-x"),
        ("<b>\0\u202e\ud800", "b"),
        ("x" * 5_000, "x" * limits.REFERRAL_MAX_CHARS),
        ("ada@example.org", ""),
        ("ada%2540example.org", ""),
        ("sms-4915112345678", "sms"),
        ("---", ""),
    ],
    ids=lambda value: ascii(value[:20]),
)
def test_a_strangers_text_becomes_a_label(text, referral):
    assert clean_referral(text) == referral


def test_a_referral_stays_as_it_is_from_page_to_page():
    random = Random(1)
    for _ in range(2_000):
        text = "".join(random.choices("aZ09._- %=+&\tİßﬁ\u0301½", k=random.randint(0, 60)))
        referral = clean_referral(text)
        assert clean_referral(referral) == referral, text
        assert len(referral) <= limits.REFERRAL_MAX_CHARS
        assert not referral or referral[0].isalnum()


@pytest.mark.parametrize(
    ("sent", "stored"), [("Newsletter", "newsletter"), ("ada@example.org", None), (None, None)]
)
async def test_a_referral_never_fails_an_order_or_a_booking(sent, stored):
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        order = accepted(await platform.register(events[0], order_body(referral=sent)))
        booking = accepted(await book(platform, booking_body(events[1:3], referral=sent)))
        for link in (order["link"], *(date["link"] for date in booking["dates"])):
            assert (await fetch_registration(platform, link)).get("referral") == stored


async def test_a_retry_through_another_link_is_the_same_request():
    async with running_platform() as platform:
        event = await platform.open_event()
        headers = {"idempotency-key": new_idempotency_key()}
        for body in (order_body(referral="first"), order_body(referral="second"), order_body()):
            accepted(
                await platform.public.post(f"/v1/events/{event}/registrations", json=body, headers=headers)
            )
        orders = await platform.ledger.registrations(Filter(event), -1, 10)
        assert [order.referral for order in orders] == ["first"]


async def test_transfers_and_changes_of_date_keep_the_referral_and_the_date_of_sale():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        link = accepted(await platform.register(events[0], order_body(tickets=2, referral="poster")))["link"]
        (bought,) = await platform.ledger.registrations(Filter(events[0]), -1, 10)
        for event in events[1:3]:
            link = accepted(await post_as_holder(platform, link, "other-dates", event=event))["link"]
        number = (await fetch_registration(platform, link))["seats"][1]["number"]
        friend = order_body("Bo")["contact"]
        accepted(await post_as_holder(platform, link, "transfer", seat=number, contact=friend))

        orders = await platform.ledger.registrations(Filter(events[2]), -1, 10)
        kept = ("poster", bought.decided_ms)
        assert [(order.referral, order.first_sold_ms) for order in orders] == [kept, kept]
        assert all(order.sold_ms == (order.first_sold_ms or order.decided_ms) for order in orders)


@pytest.mark.parametrize("by", ["registration", "seat"])
async def test_every_export_has_the_referral(by):
    async with running_platform() as platform:
        event = await platform.open_event()
        accepted(await platform.register(event, order_body(referral="=poster")))
        accepted(await platform.register(event, order_body("Bo")))

        async def export(file_format):
            return await platform.organizer.get(f"/v1/events/{event}/export?by={by}&format={file_format}")

        lines = (await export("ndjson")).text.splitlines()
        assert [json.loads(line).get("referral") for line in lines] == ["poster", None]
        rows = csv.DictReader((await export("csv")).text.splitlines())
        assert [row["referral"] for row in rows] == ["poster", ""]
        for file_format, heading in (("xlsx", "referral"), ("readable", "Source")):
            rows = content_of((await export(file_format)).content)["Sheet1"]
            assert [row[heading] for row in rows if row.get(heading) not in (None, "", heading)] == ["poster"]


async def test_an_events_report_counts_a_transferred_ticket_on_its_date_of_sale():
    async with running_platform() as platform:
        _, (event, *_) = await create_rebookable_series(platform)
        link = accepted(await platform.register(event, order_body(tickets=2)))["link"]
        wall_clock.move_to("2027-02-10T12:00", "UTC")
        number = (await fetch_registration(platform, link))["seats"][1]["number"]
        friend = order_body("Bo")["contact"]
        accepted(await post_as_holder(platform, link, "transfer", seat=number, contact=friend))
        days = accepted(await platform.organizer.get(f"/v1/events/{event}/report"))["days"]
        assert [(day["day"], day["figures"]["tickets"]) for day in days] == [("2027-01-13", 2)]
