"""Tests of a course's term in the console: the class list, a leaver, and the certificates.

The course has five evenings and costs €100. It is now the morning after the second evening.
"""

from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from html import unescape

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.invoices.business import (
    ADDRESS,
    SELLER,
    post_payment,
    request_invoice,
    text_of_pdf,
    workbook_rows,
)
from tests.support.platform import order_body
from tests.support.printing import pages_of, text_of
from veltrix.domain.commands import MoveDay
from veltrix.formats.formatting.formats import format_day
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

STD = {"key": "std", "price": {"amount_minor": 10_000}, "tax_percent": 25}


def move_to(moment):
    wall_clock.move_to(round(moment.timestamp() * 1000))


@asynccontextmanager
async def running_course(*, has_days=True):
    """Yield the platform, a function that signs in, the event's id, and the orders of Ada and Bo."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        first = datetime.now(UTC).replace(hour=9) + timedelta(days=2)
        times = {"starts_at": f"{first:%Y-%m-%d}T18:00", "ends_at": f"{first:%Y-%m-%d}T20:00"}
        if has_days:
            last = first + timedelta(weeks=4)
            times |= {"days": times | {"rule": "FREQ=WEEKLY;COUNT=5"}, "ends_at": f"{last:%Y-%m-%d}T20:00"}
        event = await platform.open_event(
            **times, time_zone="UTC", categories=[STD], payment={"at_door": True}
        )
        orders = [(await platform.register(event, order_body(name))).json() for name in ("Ada", "Bo")]
        move_to(first + timedelta(days=8))
        yield platform, sign_in, event, orders


async def tick(member, event, day, **boxes):
    """Open a day's list, change the boxes named `n1`, `n2`, and save."""
    page = await member.open(f"/console/events/{event}/class-list" + (f"?day={day}" if day else ""))
    fields = form_of(page) | {f"came.{name[1:]}": "1" * is_ticked for name, is_ticked in boxes.items()}
    return await member.send({name: text for name, text in fields.items() if text}, str(member.page.url))


async def days_attended(platform, event):
    rows = (await platform.organizer.get(f"/v1/events/{event}/attendance")).json()["items"]
    return {row["name"]: sorted(row["days"]) for row in rows}


async def test_a_teacher_enters_and_corrects_past_days_but_no_coming_one():
    async with running_course() as (platform, sign_in, event, _):
        teacher = await sign_in(Role.DOOR)
        assert "Present: 2 of 2" in await tick(teacher, event, "day-1", n1=True, n2=True)
        await tick(teacher, event, "day-2", n1=True)
        await tick(teacher, event, "day-1", n1=False)
        assert await days_attended(platform, event) == {"Ada": ["day-2"], "Bo": ["day-1"]}
        assert "?day=day-2" in (await teacher.open(f"/console/events/{event}/class-list")).split("<form")[-1]
        for day in "day-3", "other":
            await teacher.open(f"/console/events/{event}/class-list?day={day}")
            assert teacher.page.status_code == 404
        viewer = await sign_in(Role.VIEWER)
        await viewer.open(f"/console/events/{event}/class-list")
        assert viewer.page.status_code == 403


async def test_saving_keeps_what_somebody_else_has_ticked_since():
    async with running_course() as (platform, sign_in, event, _):
        teacher, office = await sign_in(Role.DOOR), await sign_in()
        path = f"/console/events/{event}/class-list?day=day-1"
        form = form_of(await teacher.open(path)) | {"came.1": "1"}
        await tick(office, event, "day-1", n2=True)
        for _ in range(2):
            assert "Present: 2 of 2" in await teacher.send(form, path)
        assert await days_attended(platform, event) == {"Ada": ["day-1"], "Bo": ["day-1"]}


async def test_the_office_enters_a_ticket_code_for_a_past_day():
    async with running_course() as (platform, sign_in, event, (ada, _)):
        fields = {"ticket": ada["registration"]["seats"][0]["ticket"], "list": "day-1"}
        for role, expected in (Role.DOOR, []), (Role.OWNER, ["day-1"]):
            member = await sign_in(role)
            await member.open(f"/console/events/{event}/door?show=ticket")
            await member.send(fields)
            assert (await days_attended(platform, event))["Ada"] == expected


async def test_a_single_event_is_ticked_afterwards_with_its_own_date():
    async with running_course(has_days=False) as (platform, sign_in, event, (ada, _)):
        office = await sign_in()
        assert "Present: 1 of 2" in await tick(office, event, "", n1=True)
        order = (await platform.organizer.get(f"/v1/registrations/{ada['registration']['id']}")).json()
        assert "T18:00:00" in order["registration"]["seats"][0]["checked_in_at"]
        assert "Present: 0 of 2" in await tick(office, event, "", n1=False)


async def test_a_leaver_is_previewed_refunded_and_taken_off_the_list():
    async with running_course() as (platform, sign_in, event, (ada, _)):
        path = f"/v1/registrations/{ada['registration']['id']}"
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 5_000})
        body = {"seat": 1, "from_day": "day-3"}
        assert (
            await platform.public.post(f"/v1/registrations/{ada['link']}/end-ticket", json=body)
        ).status_code == 403
        office = await sign_in()
        await tick(office, event, "day-2", n1=True)
        order_page = f"/console/events/{event}/people/{ada['registration']['id']}"
        assert "open=end-ticket" in await office.open(order_page)
        form = form_of(await office.open(f"{order_page}?open=end-ticket&seat=1")) | {"action": "end-ticket"}
        assert form["from_day"] == "day-3"
        await office.send(form | {"from_day": "day-2"})
        assert office.page.status_code == 422
        preview = " ".join(unescape((await office.client.post(order_page, data=form)).text).split())
        for expected in "from €100 to €40. You need to refund €10.", "1 person gets an e-mail":
            assert expected in preview
        page = await office.send(form)
        assert "Last date: " in page and "Ticket ended early" in page
        (ticket,) = (await platform.organizer.get(path)).json()["registration"]["seats"]
        assert (ticket["kept_days"], ticket["price"]["amount_minor"]) == (["day-1", "day-2"], 4_000)
        move_to(datetime.fromtimestamp(wall_clock.now_ms() / 1000, UTC) + timedelta(weeks=1))
        page = await (await sign_in()).open(f"/console/events/{event}/class-list")
        assert 'name="came.2"' in page and 'name="came.1"' not in page


async def test_tickets_with_the_same_name_show_their_numbers():
    async with running_course() as (_, sign_in, event, _):
        office = await sign_in()
        form = form_of(await office.open(f"/console/events/{event}/add"))
        await office.send(form | {"name": "Luc Martin", "category": "std", "quantity": "2"})
        page = await office.open(f"/console/events/{event}/class-list")
        assert "Luc Martin · Ticket 3" in page and "Luc Martin · Ticket 4" in page
        assert "Ada ·" not in page


async def test_invoice_books_and_certificate_of_a_student_who_leaves_at_a_cancelled_lesson():
    async with running_course() as (platform, sign_in, event, (ada, _)):
        api, order = platform.organizer, ada["registration"]["id"]
        await api.put("/v1/invoice-details", json=SELLER)
        await post_payment(platform, order, 10_000)
        await request_invoice(platform, order, ADDRESS)
        office = await sign_in()
        for day in "day-1", "day-2":
            await tick(office, event, day, n1=True)
        (await api.post(f"/v1/events/{event}/days/day-3/cancel", json={"refund": False})).raise_for_status()
        page = await office.open(f"/console/events/{event}/people/{order}?open=end-ticket&seat=1")
        assert form_of(page)["from_day"] == "day-3" and "(cancelled)</option>" in page
        await office.send(form_of(page) | {"action": "end-ticket"})
        await post_payment(platform, order, -6_000)

        today = datetime.fromtimestamp(wall_clock.now_ms() / 1000, UTC).date()
        first, second = (
            " ".join(format_day(today - timedelta(days=days_ago), "en").split()) for days_ago in (8, 1)
        )
        invoice = " ".join(
            text_of_pdf((await api.get(f"/v1/registrations/{order}/invoices/3/pdf")).content).split()
        )
        assert f"Date of service {first} – {second}" in invoice
        assert "Net €32.00 25% VAT on €32.00 €8.00 Total €40.00 Paid." in invoice

        documents, payments, taxes, _, open_invoices, *_ = await workbook_rows(platform, f"{today:%Y-%m}")
        assert [row[-3:] for row in documents] == [[80, 20, 100], [-80, -20, -100], [32, 8, 40]]
        assert [row[-1] for row in payments] == [100, -60]
        assert (taxes[-1], open_invoices) == (["Together", "EUR", 25, 32, 8, 40], [])

        (certificate,) = pages_of(await api.get(f"/v1/events/{event}/certificates"))
        assert f"Present on 2 of 4 dates: {first} · {second}" in text_of(certificate)


async def test_attendees_download_released_certificates_for_enough_days():
    async with running_course() as (platform, sign_in, event, (ada, bo)):
        office = await sign_in()
        await tick(office, event, "day-1", n1=True, n2=True)
        await tick(office, event, "day-2", n1=True)

        async def is_offered(order):
            path = f"/v1/registrations/{order['link']}/certificates"
            is_linked = path in (await platform.public.get(f"/r/{order['link']}?all=1")).text
            assert (await platform.public.get(path)).status_code == (200 if is_linked else 404)
            return is_linked

        assert not await is_offered(ada)
        form = form_of(await office.open(f"/console/events/{event}/print?kind=certificates"))
        await office.send(form | {"min_days": "2", "released": "1", "for_all": "1", "action": "save"})
        assert await is_offered(ada) and not await is_offered(bo)
        for response in (
            await platform.public.get(f"/v1/registrations/{ada['link']}/certificates"),
            await platform.organizer.get(f"/v1/events/{event}/certificates"),
        ):
            (page,) = pages_of(response)
            assert "Ada" in text_of(page) and "Present on 2 of 5 dates" in text_of(page)
        default = (await platform.organizer.get("/v1/print-design")).json()["certificates"]
        assert default["min_days"] == 2 and "released" not in default


@pytest.mark.parametrize(
    ("languages", "own_text", "heading"),
    [
        (["de"], "", "Teilnahmebestätigung"),
        (["de", "en"], "", "Certificate of attendance"),
        (["de", "en"], "{name} war dabei.", "Teilnahmebestätigung"),
    ],
)
async def test_a_downloaded_certificate_is_in_one_language_that_the_organizer_offers(
    languages, own_text, heading
):
    async with running_course() as (platform, sign_in, event, (ada, _)):
        api, path = platform.organizer, f"/v1/events/{event}"
        await tick(await sign_in(), event, "day-1", n1=True)
        title = {"default": "de", "values": {"de": "Kurs", "en": None}}
        design = {"certificates": {"released": True, "text": own_text}}
        assert (await api.put("/v1/branding", json={"name": "Acme", "languages": languages})).is_success
        assert (await api.patch(path, json={"title": title})).is_success
        assert (await api.put(f"{path}/print-design", json=design)).is_success
        download = await platform.public.get(
            f"/v1/registrations/{ada['link']}/certificates", headers={"accept-language": "en-US"}
        )
        (page,) = pages_of(download)
        assert heading in text_of(page).replace("\N{SOFT HYPHEN}", "")


async def test_a_teacher_finds_the_course_on_the_start_page():
    async with running_course() as (platform, sign_in, event, _):
        other = await platform.open_event()
        teacher = await sign_in(Role.DOOR)
        page = await teacher.open("/console")
        assert f'href="/console/events/{event}/door"' in page and other in page
        limited = await sign_in(Role.DOOR, events=(event,))
        page = await limited.open("/console")
        assert f'href="/console/events/{event}/door"' in page and other not in page


async def move_day(member, event, day):
    """Move a day to the week after the course."""
    date = f"{datetime.fromtimestamp(wall_clock.now_ms() / 1000, UTC) + timedelta(weeks=5):%Y-%m-%d}"
    fields = form_of(await member.open(f"/console/events/{event}/days/{day}/move"))
    times = {"starts_at": f"{date}T18:00", "ends_at": f"{date}T20:00"}
    return await member.send(fields | times, str(member.page.url))


async def test_a_missed_evening_is_made_up_afterwards_and_a_leaver_does_not_pay_for_it():
    async with running_course() as (platform, sign_in, event, (ada, bo)):
        office = await sign_in()
        await tick(office, event, "day-1", n1=True)
        assert "a day that is over" in await move_day(office, event, "day-1")
        await move_day(office, event, "day-2")
        days = (await platform.organizer.get(f"/v1/events/{event}")).json()["days"]
        assert [day["key"] for day in days] == ["day-1", "day-3", "day-4", "day-5", "day-2"]
        path = f"/v1/registrations/{ada['registration']['id']}"
        ended = await platform.organizer.post(f"{path}/end-ticket", json={"seat": 1, "from_day": "day-3"})
        assert ended.is_success, ended.text
        page = (await platform.public.get(f"/r/{ada['link']}")).text
        assert "€20" in page and "New time" not in page
        assert "You’re going" not in page and "This event is over" in page
        page = (await platform.public.get(f"/r/{bo['link']}")).text
        assert "New time" in page and "You’re going" in page


async def test_a_past_day_does_not_move_with_a_simultaneous_check_in(monkeypatch):
    async with running_course() as (platform, sign_in, event, _):
        office, gateway = await sign_in(), platform.service.foundation.submitter.gateway
        append = gateway.append_and_wait

        async def append_after_check_in(envelope, *arguments, **options):
            if isinstance(envelope.body, MoveDay):
                await tick(office, event, "day-2", n1=True)
            return await append(envelope, *arguments, **options)

        monkeypatch.setattr(gateway, "append_and_wait", append_after_check_in)
        date = f"{datetime.fromtimestamp(wall_clock.now_ms() / 1000, UTC) + timedelta(weeks=5):%Y-%m-%d}"
        times = {"starts_at": f"{date}T18:00", "ends_at": f"{date}T20:00"}
        path = f"/v1/events/{event}/days/day-2/move"
        assert "version_conflict" in (await platform.organizer.post(path, json=times)).text
        assert "a day that is over" in (await platform.organizer.post(path, json=times)).text
