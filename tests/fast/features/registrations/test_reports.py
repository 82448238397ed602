"""Tests the event report, which counts form answers and sales, as JSON, workbook and PDF.

The sample `EVENT` has three seats, a waitlist, a €119 ticket (including €19 VAT) and a €45 dinner add-on. In
the report, `places` counts the tickets that have a seat. Amounts named `_minor` are in cents.
"""

import io
from datetime import date

from pypdfium2 import PdfDocument
from python_calamine import CalamineWorkbook

from tests.support.platform import order_body, running_platform
from tests.support.printing import text_of
from tests.support.registrations.reports import EVENT, order_with_diet
from veltrix.features.registrations.people_index import PeopleIndex
from veltrix.ports.people_search import ReportQuery


async def fetch_report(platform, event, language="en", **query):
    response = await platform.organizer.get(
        f"/v1/events/{event}/report", params=query, headers={"accept-language": language}
    )
    assert response.status_code == 200, response.text
    return response.json()


def answer_counts(body, question):
    """Return the (places, unpaid, waiting) counts for each answer to a question."""
    summary = next(item for item in body["questions"] if item["question"] == question)
    return {item["answer"]: (item["places"], item["unpaid"], item["waiting"]) for item in summary["answers"]}


async def test_answer_counts_separate_unpaid_and_waitlisted_and_omit_cancelled():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT)
        people = [
            order_with_diet("Ada", "vegan", dinner=True, allergies="Nüsse", beds=2, car=True),
            order_with_diet("Bob", "vegan", beds=1.5),
            order_with_diet("Cleo", "all", allergies="Nüsse"),
            order_with_diet("Dora", "all", car=False),
        ]
        registrations = [(await platform.register(event, item)).json()["registration"] for item in people]
        paid = await platform.organizer.post(
            f"/v1/registrations/{registrations[0]['id']}/payments", json={"amount_minor": 16400}
        )
        assert paid.status_code == 200, paid.text
        body = await fetch_report(platform, event)
        assert answer_counts(body, "diet") == {"all": (1, 1, 1), "vegan": (2, 1, 0)}
        assert answer_counts(body, "allergies") == {"Nüsse": (2, 1, 0)}
        assert answer_counts(body, "car") == {"true": (1, 0, 0), "false": (0, 0, 1)}
        beds = next(item for item in body["questions"] if item["question"] == "beds")
        assert (beds["sum"], beds["unanswered"]["places"]) == (3.5, 1)
        with_dinner = await fetch_report(platform, event, category="dinner")
        assert answer_counts(with_dinner, "diet") == {"all": (0, 0, 0), "vegan": (1, 0, 0)}
        await platform.organizer.post(
            f"/v1/registrations/{registrations[1]['id']}/cancel"
        )  # Dora gets the place
        body = await fetch_report(platform, event, "de")
        assert answer_counts(body, "diet") == {"all": (2, 2, 0), "vegan": (1, 0, 0)}
        diet = body["questions"][0]
        assert diet["label"] == "Essen"
        assert [item["label"] for item in diet["answers"]] == ["Everything", "Vegan!"]


async def test_report_sums_the_tax_of_ticket_parts_with_different_rates():
    """The €140.40 ticket consists of €119 at 19% (€19 tax) and €21.40 of food at 7% (€1.40 tax)."""
    async with running_platform() as platform:
        food = {"title": "Food", "amount_minor": 2140, "tax_percent": 7}
        ticket = {"key": "std", "title": "Dinner", "price": {"amount_minor": 14040, "currency": "EUR"}}
        event = await platform.open_event(
            slug="dinner",
            categories=[ticket | {"tax_percent": 19, "tax_parts": [food]}],
            payment={"at_door": True},
        )
        for name in ("Ada", "Bob"):
            await platform.register(event, order_body(name))
        (sold,) = (await fetch_report(platform, event))["tickets"]
        assert (sold["amount_minor"], sold["tax_minor"]) == (28080, 2 * (1900 + 140))
        assert "Includes VAT." in (await platform.public.get(f"/e/{event}", follow_redirects=True)).text


async def test_sales_are_counted_by_ticket_and_day():
    """Leaving the waitlist does not count as a returned ticket. A rebuilt index has the same counts."""
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT)
        registrations = [
            (await platform.register(event, order_with_diet(name, "all", dinner=name == "Ada"))).json()[
                "registration"
            ]
            for name in ("Ada", "Bob", "Cleo", "Dora", "Eve")
        ]
        for number in (4, 0):
            await platform.organizer.post(f"/v1/registrations/{registrations[number]['id']}/cancel")
        body = await fetch_report(platform, event)
        standard, dinner = body["tickets"]
        assert (standard["places"], standard["waiting"], standard["returned"]) == (3, 0, 1)
        assert (standard["amount_minor"], standard["tax_minor"]) == (35700, 5700)
        assert (dinner["places"], dinner["returned"], dinner["amount_minor"]) == (0, 1, 0)
        (day,) = body["days"]
        assert (day["places"], day["returned"], day["amount_minor"]) == (3, 1, 35700)
        query = ReportQuery(event, "Europe/Berlin")
        rebuilt_counts = await PeopleIndex(platform.ledger, platform.vault).counts(query)
        assert {key: sales.returned for key, sales in rebuilt_counts.sales.items()} == {"std": 1, "dinner": 1}
        assert rebuilt_counts.sales["std"].amount_minor == 35700


async def test_erased_person_counts_as_a_ticket_without_answers():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT)
        await platform.register(event, order_with_diet("Ada", "vegan", allergies="Rare"))
        assert answer_counts(await fetch_report(platform, event), "allergies") == {"Rare": (1, 1, 0)}
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
        body = await fetch_report(platform, event)
        assert answer_counts(body, "allergies") == {}
        assert (body["tickets"][0]["places"], body["questions"][0]["unanswered"]["places"]) == (1, 1)


async def test_report_for_an_unknown_ticket_type_returns_400():
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.organizer.get(f"/v1/events/{event}/report?category=sdt")
        assert (response.status_code, response.json()["errors"][0]["field"]) == (400, "query:category")


async def test_report_workbook_has_sheets_for_answers_tickets_and_days():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT)
        await platform.register(event, order_with_diet("Ada", "vegan", dinner=True, beds=2))
        platform.organizer.headers["accept-language"] = "de"
        response = await platform.organizer.get(f"/v1/events/{event}/report-workbook")
        book = CalamineWorkbook.from_filelike(io.BytesIO(response.content))
        answers, tickets, days = (book.get_sheet_by_name(name).to_python() for name in book.sheet_names)
        assert ["Essen", "Vegan!", 1.0, 1.0, 0.0] in answers
        assert ["Standard", 1.0, 1.0, 0.0, 0.0, 119.0, 19.0, 1.0, 1.0, 119.0] in tickets
        assert [row[1:] for row in days[1:]] == [[1.0, 1.0, 0.0, 0.0, 164.0, 1.0, 1.0, 164.0]]
        assert isinstance(days[1][0], date)


async def test_answer_list_pdf_has_selected_questions_and_no_names():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT)
        await platform.register(
            event, order_with_diet("Ada", "vegan", dinner=True, allergies="Nüsse", car=True)
        )
        path = f"/v1/events/{event}/answer-list"
        response = await platform.organizer.get(f"{path}?category=dinner&questions=diet,allergies")
        assert response.headers["content-type"] == "application/pdf", response.text
        text = " ".join(text_of(page) for page in PdfDocument(response.content))
        for shown in ("Party", "Dinner", "Diet", "Vegan", "Nüsse"):
            assert shown in text, text
        assert "Ada" not in text and "By car" not in text
        assert (await platform.organizer.get(f"{path}?questions=dite")).status_code == 400
