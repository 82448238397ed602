"""A search finds what the console shows, also in texts that release 1.1.0 has stored."""

import asyncio
from contextlib import ExitStack
from itertools import product
from unittest.mock import patch

import pytest

from tests.support.invoices.business import ADDRESS, invoicing_platform, request_invoice
from tests.support.platform import order_body
from veltrix.domain import limits
from veltrix.features.registrations.order_rows import search_text
from veltrix.features.registrations.search_patterns import word_finder
from veltrix.ports.order_rows import StoredText

QUESTIONS = [
    {"key": "menu", "label": "Menu", "kind": "choice", "choices": {"choice": "Борщ", "choice-2": "Риба"}},
    {
        "key": "drinks",
        "label": "Drinks",
        "kind": "multiple",
        "choices": {"choice": "Чай", "choice-2": "Кава"},
    },
    {"key": "origin", "label": "Country", "kind": "country"},
    {"key": "phone", "label": "Phone", "kind": "phone"},
]
ANSWERS = {
    "Ada": {"menu": "choice", "drinks": ["choice-2"], "origin": "DE", "phone": "+49 171 234567"},
    "Ben": {"menu": "choice-2", "drinks": ["choice", "choice-2"], "origin": "US"},
}


def texts_without_marks():
    return patch.multiple(
        search_text,
        invoice_mark=lambda _number: "",
        answer_mark=lambda _question, _answer: "",
        StoredText=lambda public, parts, **_: StoredText(public, parts),
    )


@pytest.mark.parametrize("writer", [ExitStack, texts_without_marks])
async def test_choices_countries_phones_and_invoices_are_found(writer):
    async with invoicing_platform(form={"questions": QUESTIONS}) as (platform, event):

        async def found(text):
            page = await platform.organizer.get(f"/v1/events/{event}/registrations", params={"q": text})
            return " ".join(sorted(order["contact"]["name"] for order in page.json()["items"]))

        with writer():
            for name, answers in ANSWERS.items():
                order = (await platform.register(event, order_body(name, answers=answers))).json()
                (invoice,) = (await request_invoice(platform, order["registration"]["id"], ADDRESS))["items"]
            await asyncio.sleep(5 * limits.ORDER_ROWS_DELAY_S)
        expected = {
            "борщ": "Ada",
            "Чай": "Ben",
            "кава": "Ada Ben",
            "кава ada": "Ada",
            "Germany": "Ada",
            "Deutschland": "Ada",
            "United States": "Ben",
            "0171 234": "Ada",
            invoice["number"].lower(): "Ben",
            ADDRESS["name"]: "",
            "drinks": "",
        }
        assert {text: await found(text) for text in expected} == expected
        reworded = {"choices": {"choice": "Soup"}}
        (
            await platform.organizer.patch(f"/v1/events/{event}/questions/menu", json=reworded)
        ).raise_for_status()
        await asyncio.sleep(1)
        assert await found("soup") == "Ada"


def test_a_ticket_number_does_not_find_an_equal_answer():
    assert not word_finder("#42#", "#42#", "#42#", {})(search_text.answer_mark("shoes", "42"))


def finds(query, stored):
    return bool(word_finder(query, query, query, {})(search_text.spellings(["Ada", stored])))


def test_each_spelling_of_a_phone_number_finds_every_other():
    german = ["+49 171 234567", "+49 (0)171 23-45-67", "0049171234567", "0171/234567", "(0171) 23.45.67"]
    american = ["+1 212 555 0100", "(212) 555-0100", "212.555.0100"]
    pairs = [*product(german, repeat=2), *product(american, repeat=2)]
    assert [pair for pair in pairs if not finds(*pair)] == []


@pytest.mark.parametrize("stored", ["+43 171 234567", "0172 234567", "030 9171 234567"])
def test_another_phone_number_is_not_found(stored):
    assert not finds("+49 171 234567", stored)
