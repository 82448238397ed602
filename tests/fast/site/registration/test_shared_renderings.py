"""Orders that look alike share the rendering of their page, and each reader still gets their own."""

from __future__ import annotations

import re
from unittest.mock import patch

import pytest

from tests.support.house import a_house, person
from tests.support.invoices.business import SELLER
from tests.support.site.conference import ACCOUNT
from tests.support.site.ticket_form import CONFERENCE
from veltrix.kit.page_files import PageFiles
from veltrix.site.common.shared_renderings import OneSecondCache, Placeholders, SharedRenderings

NAMES = ("Ada", 'Bob <b> & "Sons" {0} %s', "Zoë O'Neil")
SEATS = [{"category": "conf", "addons": ["eat"]}, {"category": "conf"}]
FULL = {"pools": [{"key": "main", "capacity": 1}], "waitlist": {"size": 9}}


def without_keys(page: str) -> str:
    """The page without its forms' keys, which are new in each response."""
    return re.sub(r'name="key" value="\w+"', "", page)


@pytest.fixture
def long_second():
    """The second does not end during the test."""
    get = OneSecondCache.get
    with patch.object(OneSecondCache, "get", lambda cache, key, _, make: get(cache, key, 0, make)):
        yield


@pytest.mark.usefixtures("long_second")
@pytest.mark.parametrize(
    ("event_fields", "order_fields"),
    [
        ({"pools": [{"key": "main", "capacity": 9}]}, {}),
        (FULL, {}),
        (CONFERENCE | {"payment": {"at_door": True}}, {"seats": SEATS}),
        (CONFERENCE | {"payment": {"transfer": ACCOUNT}}, {"seats": SEATS[1:]}),
    ],
    ids=["free", "waitlist", "at the door", "bank transfer"],
)
async def test_each_reader_gets_the_page_that_would_be_rendered_for_them(event_fields, order_fields):
    """To the last byte, although the template runs only once."""
    async with a_house() as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        event = await house.open_event(**event_fields)
        await house.register(event, person("Eve") | order_fields)
        paths = []
        for number, name in enumerate(NAMES):
            contact = {"contact": {"name": name, "email": f"reader{number}@example.org"}}
            made = await house.register(event, person("Ada") | contact | order_fields)
            paths.append(f"/r/{made.json()['link']}?done=register")
        with patch.object(PageFiles, "render", autospec=True, side_effect=PageFiles.render) as render:
            shared = [(await house.public.get(path)).text for path in paths]
        assert render.call_count == 1
        with patch.object(Placeholders, "insert", lambda _, value: value):
            own = [(await house.public.get(path)).text for path in paths]
        assert list(map(without_keys, shared)) == list(map(without_keys, own))
        assert ["reader1@" in page for page in shared] == [False, True, False]


@pytest.mark.usefixtures("long_second")
async def test_a_change_shows_at_once():
    """That of the order, of the event, or of the language."""
    async with a_house() as house:
        event = await house.open_event()
        link = (await house.register(event)).json()["link"]
        assert 'class="qr"' in (await house.public.get(f"/r/{link}")).text
        assert '<html lang="de"' in (await house.public.get(f"/r/{link}?lang=de")).text
        await house.organizer.patch(f"/v1/events/{event}", json={"venue": "The Boathouse"})
        assert "The Boathouse" in (await house.public.get(f"/r/{link}")).text
        await house.public.post(f"/v1/registrations/{link}/cancel")
        assert 'class="qr"' not in (await house.public.get(f"/r/{link}")).text


def test_a_rendering_lasts_a_second_and_needs_comparable_inputs():
    """A page may say what time it is, and an unknown object may hide a difference."""
    renderings, versions = SharedRenderings(), iter(b"%d" % number for number in range(9))

    def page(inputs: object, now_ms: int) -> bytes:
        return renderings.page(inputs, Placeholders({}), now_ms, lambda: next(versions))

    assert [page("a", 1_000), page("a", 1_999), page("b", 1_999), page("a", 2_000)] == [
        b"0",
        b"0",
        b"1",
        b"2",
    ]
    unknown = object()
    assert [page(unknown, 2_000), page(unknown, 2_000)] == [b"3", b"4"]


async def test_a_proxy_may_keep_the_service_worker_but_no_order():
    """Nor is an order compressed: its size would betray its link."""
    async with a_house() as house:
        link = (await house.register(await house.open_event())).json()["link"]
        page = await house.public.get(f"/r/{link}", headers={"Accept-Encoding": "br, gzip"})
        assert (page.headers["cache-control"], page.headers.get("content-encoding")) == ("no-store", None)
        assert (await house.public.get("/r/worker.js")).headers["cache-control"] == "public, max-age=60"
