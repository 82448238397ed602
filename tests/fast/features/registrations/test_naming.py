"""Tests that pages, mails, invoices and reports agree on the name of what was bought."""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.invoices.business import (
    ADDRESS,
    post_payment,
    request_invoice,
    text_of_pdf,
)
from tests.support.invoices.electronic import xml_documents
from tests.support.matrix.shop import Client
from tests.support.money_stories.in_process import run_in_process
from tests.support.platform import EVENT, order_body, running_platform
from tests.support.site.order_page import fetch_page_text, main_text
from tests.support.site.purchases import BALL, SUMMIT, SUMMIT_ORDER, TABLE_ORDER
from tests.support.site.ticket_form import fetch_details_step

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

JOB = {"key": "job", "label": "Job", "kind": "text", "scope": "seat"}


async def test_the_checkout_has_one_line_for_each_workshop_with_its_day_and_price():
    async with running_platform() as platform:
        event = await platform.open_event(**SUMMIT)
        assert "Programme Saturday 5 April" in await fetch_page_text(platform, f"/e/{event}")
        choice = "n.early=2&s0.t.soldering=soldering/1&s1.t.soldering=welding/1"
        summary = main_text((await fetch_details_step(platform, event, choice)).partition('id="summary"')[2])
        for title in ("Soldering", "Welding"):
            assert f"1 × {title} (Sat 5 Apr 2031, 14:00 to 17:00) €90.00" in summary
            assert summary.count(title) == 1


async def test_the_checkout_has_no_empty_card_and_says_under_payment_how_to_pay():
    async with running_platform() as platform:
        page = await fetch_details_step(platform, await platform.open_event(**BALL), "n.table=1")
        text = main_text(page)
        assert "Best available seats" not in text
        assert "Payment You pay by bank transfer" in text
        assert "1 × Table for 8 €250.00" in text
        assert "10:00</p>" in page, "the date has a paragraph of its own"
        assert "The organizer decides on refunds." in text


async def test_an_unpaid_order_has_the_date_and_a_cancelled_table_is_one_line():
    async with running_platform() as platform:
        link = (await platform.register(await platform.open_event(**BALL), TABLE_ORDER)).json()["link"]
        assert "1 May 2031" in await fetch_page_text(platform, f"/r/{link}")
        await platform.public.post(f"/v1/registrations/{link}/cancel", json={})
        assert (await fetch_page_text(platform, f"/r/{link}")).count("Table for 8") == 1


async def test_new_invoices_name_each_workshop_and_its_day_and_issued_ones_stay():
    """Rules 13 invoiced `SUMMIT_ORDER`. The snapshot has that invoice's XML."""
    async with running_platform(snapshot="invoices/unnamed-slots") as platform:
        await platform.wait_for_rules_adoption()
        order, issued = platform.recorded["order"], platform.recorded["xml"].encode()
        await post_payment(platform, order, 86_000)
        assert await xml_documents(platform, order) == [issued]
        await request_invoice(platform, order, ADDRESS | {"name": "Another Company"})
        _, credit_note, replacement = await xml_documents(platform, order)
        assert issued.count(b"Time slot") == credit_note.count(b"Time slot") == 1
        assert re.findall(r"(\w+), 5\sApril\s2031<", replacement.decode()) == ["Soldering", "Welding"]
        assert b"Time slot" not in replacement


async def test_the_console_names_workshops_and_merges_price_steps():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**SUMMIT)
        order = (await platform.register(event, SUMMIT_ORDER)).json()["registration"]["id"]
        (await platform.organizer.post(f"/v1/registrations/{order}/confirm", json={})).raise_for_status()
        member = await sign_in()
        for page, expected in {
            "": "Regular €290 / €390",
            "/people": "2 × Regular · Soldering · Welding",
            f"/people/{order}": "Regular €290.00",
            "/reports": "Regular 2 €680.00 €680.00 Soldering (Sat 5 Apr, 14:00 to 17:00) 1 €90.00 €90.00",
        }.items():
            assert expected in main_text(await member.open(f"/console/events/{event}{page}"))


@pytest.mark.parametrize("field", ["places", "unpaid", "returned", "amount_minor", "tax_minor"])
async def test_the_products_of_a_report_add_up_to_its_ticket_types(field):
    taxed = [ticket_type | {"tax_percent": 25} for ticket_type in SUMMIT["categories"]]
    async with running_platform() as platform:
        event = await platform.open_event(**SUMMIT | {"categories": taxed})
        await platform.register(event, SUMMIT_ORDER)
        link = (await platform.register(event, order_body("Bob"))).json()["link"]
        await platform.public.post(f"/v1/registrations/{link}/cancel", json={})
        report = (await platform.organizer.get(f"/v1/events/{event}/report")).json()
        assert [line["category"] for line in report["tickets"]] == ["early", "std", "slots"]
        assert (
            sum(line[field] for line in report["products"])
            == sum(line[field] for line in report["tickets"])
            > 0
        )


async def test_a_filter_and_a_check_in_list_for_a_ticket_type_include_its_early_birds():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**SUMMIT)
        await platform.register(event, order_body("Grace", ticket_type="early"))
        await platform.register(event, order_body("Bob"))
        member, path = await sign_in(), f"/console/events/{event}"
        assert "category=early%2Cstd" in await member.open(f"{path}/people")
        for keys, names in (("early,std", {"Grace", "Bob"}), ("early,slots", {"Grace"})):
            assert set(re.findall("Grace|Bob", await member.open(f"{path}/people?category={keys}"))) == names
        dialog = await member.open(f"{path}/door?show=lists")
        await member.send(
            form_of(dialog) | {"title": "Lunch", "for.std": "1", "action": "lists"}, f"{path}/doors"
        )
        lists = (await platform.organizer.get(f"/v1/events/{event}")).json()["check_in_lists"]
        assert lists[-1]["categories"] == ["early", "std"]


@pytest.mark.parametrize(
    ("changes", "codes"),
    [
        ({}, 0),
        ({"payment": {"at_door": True}}, 1),
        ({"payment": {"at_door": True}, "hall": None, "pools": [{"key": "main", "capacity": 8}]}, 1),
    ],
)
def test_a_mail_has_one_line_and_at_most_one_code_for_a_table(changes, codes):
    async def play(transport):
        client = Client(transport)
        path = "/v1/events/" + (await client.request("POST", "/v1/events", EVENT | BALL | changes)).json["id"]
        await client.request("POST", f"{path}/open")
        await client.request("POST", f"{path}/registrations", TABLE_ORDER, public=True)
        return await client.mails_to("ada@example.org")

    (mail,) = run_in_process(0, play)
    group, *others = (line[2:] for line in mail.text.splitlines() if line.startswith("- "))
    assert group == (
        "Table for 8, €250" if "hall" in changes else "Table for 8 · Table 1, seats 1\N{EN DASH}8 · €250"
    )
    assert others == []
    assert mail.text.count("Ticket code") == mail.text.count("Show 8 tickets") == codes


async def test_the_tickets_tab_names_workshops_and_offers_more():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**SUMMIT)
        page = await (await sign_in()).open(f"/console/events/{event}/tickets")
        assert "Extras Soldering, Welding €90" in main_text(page)
        assert f"/{event}/slots/new" in page


@pytest.mark.parametrize(
    ("stored", "payloads", "changes", "saved"),
    [
        ([], {"early,std": ""}, {"early,std": "1"}, ["early", "std"]),
        (["std", "early"], {"early,std": "1"}, {"early,std": "", "slots": "1"}, ["slots"]),
        (["early"], {"early": "1", "std": ""}, {"slots": "1"}, ["early", "slots"]),
    ],
)
async def test_a_question_has_one_checkbox_for_all_price_steps_unless_it_is_for_only_some(
    stored, payloads, changes, saved
):
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**SUMMIT, form={"questions": [JOB | {"categories": stored}]})
        member, path, prefix = await sign_in(), f"/console/events/{event}/settings/question", "q0.ticket."
        fields = form_of(await member.open(f"{path}?row=job"))
        shown = {name.removeprefix(prefix): text for name, text in fields.items() if name.startswith(prefix)}
        assert shown == payloads | {"slots": ""}
        await member.send(fields | {prefix + keys: text for keys, text in changes.items()}, path)
        (question,) = (await platform.organizer.get(f"/v1/events/{event}")).json()["form"]["questions"]
        assert question["categories"] == saved


async def test_the_answers_of_a_ticket_type_include_its_early_birds():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**SUMMIT, form={"questions": [JOB]})
        tickets = [ticket | {"answers": {"job": "Smith"}} for ticket in SUMMIT_ORDER["seats"]]
        await platform.register(event, SUMMIT_ORDER | {"seats": tickets})
        member, path = await sign_in(), f"/console/events/{event}/reports"
        assert re.findall(r"reports\?category=([\w,]+)", await member.open(path)) == ["early,std", "slots"]
        for keys, count in (("early,std", 2), ("early", 1), ("early,slots", 2)):
            assert f"Smith {count}" in main_text(await member.open(f"{path}?category={keys}"))
        printed = await platform.organizer.get(f"/v1/events/{event}/answer-list?category=early,std")
        assert text_of_pdf(printed.content).count("Regular") == 1
        assert (await platform.organizer.get(f"/v1/events/{event}/report?category=std,sdt")).is_client_error


async def test_a_badge_names_a_workshop_without_the_time_that_would_shrink_the_line():
    async with running_platform() as platform:
        event = await platform.open_event(**SUMMIT | {"payment": {"at_door": True}})
        await platform.register(event, SUMMIT_ORDER)
        text = text_of_pdf((await platform.organizer.get(f"/v1/events/{event}/badges")).content)
        assert "Soldering" in text and "14:00" not in text
