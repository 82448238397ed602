"""Tests that similar orders share one cached rendering of their page, yet each reader sees only their own
data.

A shared rendering is the page's HTML with placeholders for personal values. Most tests compare the page with
one rendered without placeholders and caches.
"""

from __future__ import annotations

import random
import re
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.support.clock import wall_clock
from tests.support.invoices.business import SELLER
from tests.support.payments.shop import start_online_payment
from tests.support.platform import order_body, running_platform
from tests.support.seats import THEATRE
from tests.support.site.conference import ACCOUNT
from tests.support.site.ticket_form import CONFERENCE
from veltrix.formats.formatting.qr_codes import ticket_qr_code
from veltrix.pages.kit.page_files import PageFiles
from veltrix.pages.site.common.registration_view import RegistrationViewBuilder
from veltrix.pages.site.common.shared_renderings import PeriodCache, Placeholders, SharedRenderings

pytestmark = pytest.mark.extended

NAMES = ("Ada", 'Bob <b> & "Sons" {0} %s', "Zoë O'Neil")
TICKETS = [{"category": "conf", "addons": ["eat"]}, {"category": "conf"}]
ONE_SEAT_EVENT = {"pools": [{"key": "main", "capacity": 1}], "waitlist": {"size": 9}}
LARGE_CONFERENCE = CONFERENCE | {"pools": [pool | {"capacity": 99} for pool in CONFERENCE["pools"]]}
PRICED = LARGE_CONFERENCE | {"categories": [CONFERENCE["categories"][0] | {"key": "std"}]}
QUESTIONS = [
    {"key": "diet", "label": "Diet", "kind": "text"},
    {"key": "news", "label": "News", "kind": "permission"},
]
EVENTS_BY_SCENARIO = {
    "free": LARGE_CONFERENCE | {"categories": [{"key": "std", "title": "Entry", "pools": ["hall"]}]},
    "waitlist": {"pools": [{"key": "main", "capacity": 12}], "waitlist": {"size": 99}},
    "questions": PRICED | {"form": {"questions": QUESTIONS}},
    "at the door": PRICED | {"payment": {"at_door": True}},
    "bank transfer": PRICED | {"payment": {"transfer": ACCOUNT}},
    "online": PRICED | {"payment": {"online": {}}},
    "paid online": PRICED | {"payment": {"online": {}}},
    "add-ons": LARGE_CONFERENCE | {"payment": {"at_door": True}},
    "seats": THEATRE | {"hall": "= Stalls\n[main]\nA-H: 1-5"},
}


@contextmanager
def plain_rendering():
    """Disable placeholders and shared renderings."""
    with (
        patch.object(Placeholders, "insert", lambda _self, value: value),
        patch.object(PeriodCache, "get", lambda _self, _key, _now_ms, make: make()),
    ):
        yield


def spy_on_templates():
    return patch.object(PageFiles, "render", autospec=True, side_effect=PageFiles.render)


def without_keys(page: str) -> str:
    """Return the page without its forms' idempotency keys, which are new in each response."""
    return re.sub(r'name="key" value="\w+"', "", page)


@pytest.fixture
def unexpiring_caches():
    """Keep the per-second and per-minute caches from expiring during the test."""
    get = PeriodCache.get
    with patch.object(PeriodCache, "get", lambda cache, key, _now_ms, make: get(cache, key, 0, make)):
        yield


@pytest.mark.usefixtures("unexpiring_caches")
@pytest.mark.parametrize(
    ("event_fields", "order_fields"),
    [
        ({"pools": [{"key": "main", "capacity": 9}]}, {}),
        (ONE_SEAT_EVENT, {}),
        (CONFERENCE | {"payment": {"at_door": True}}, {"seats": TICKETS}),
        (CONFERENCE | {"payment": {"transfer": ACCOUNT}}, {"seats": TICKETS[1:]}),
    ],
    ids=["free", "waitlist", "at the door", "bank transfer"],
)
async def test_shared_rendering_equals_the_plain_one_and_runs_the_template_once(event_fields, order_fields):
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        event = await platform.open_event(**event_fields)
        await platform.register(event, order_body("Eve") | order_fields)
        paths = []
        for number, name in enumerate(NAMES):
            contact = {"contact": {"name": name, "email": f"reader{number}@example.org"}}
            created = await platform.register(event, order_body("Ada") | contact | order_fields)
            paths.append(f"/r/{created.json()['link']}?done=register")
        with spy_on_templates() as render:
            shared = [(await platform.public.get(path)).text for path in paths]
        assert render.call_count == 1
        with plain_rendering():
            unshared = [(await platform.public.get(path)).text for path in paths]
        assert list(map(without_keys, shared)) == list(map(without_keys, unshared))
        assert ["reader1@" in page for page in shared] == [False, True, False]


def random_order(rng: random.Random, scenario: str, number: int) -> dict:
    """Return an order body. Some names resemble other text on the page, and some addresses have a typo."""
    name = rng.choice([*NAMES, "All tickets", "1"])
    ticket = TICKETS[0] if scenario == "add-ons" else {"category": "std"}
    guest = ticket | {"attendee": {"name": rng.choice([name, f"Guest {number}"])}}
    order = {
        "contact": {"name": name, "email": f"reader{number}@{rng.choice(['example.org', 'gmial.com'])}"},
        "seats": rng.choice([[ticket], [ticket, ticket], [ticket, guest]]),
    }
    if scenario == "questions":
        order["answers"] = {"diet": f"Diet {number}", "news": rng.random() < 0.3}
    return order


async def change_at_random(platform, rng: random.Random, order: dict) -> bool:
    action, body = rng.choice(
        [
            ("cancel", {}),
            ("cancel", {"seat": order["seats"][-1]["number"]}),
            ("payments", {"amount_minor": 100}),
            ("transfer", {"seat": order["seats"][-1]["number"], "contact": order_body("Eve")["contact"]}),
        ]
    )
    return (await platform.organizer.post(f"/v1/registrations/{order['id']}/{action}", json=body)).is_success


@pytest.mark.alike(every=3)
@pytest.mark.usefixtures("unexpiring_caches")
@pytest.mark.parametrize("scenario", EVENTS_BY_SCENARIO)
async def test_shared_renderings_equal_the_plain_ones_for_random_orders_and_changes(scenario):
    rng = random.Random(scenario)
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(**EVENTS_BY_SCENARIO[scenario])
        orders = [(await platform.register(event, random_order(rng, scenario, n))).json() for n in range(16)]
        for order in orders if scenario == "paid online" else ():
            payment = await start_online_payment(platform, order["link"])
            await platform.public.post(f"/practice-payments/{payment['id']}", data={"do": "pay"})
            returned = await platform.public.get(f"/r/{order['link']}/paid")
            assert returned.headers["location"].endswith("done=paid")
        languages = rng.sample(["en", "de", "fr"], 2)
        paths = [f"/r/{order['link']}?done=register&lang={tag}" for order in orders for tag in languages]

        async def read(path: str) -> str:
            return without_keys((await platform.public.get(path)).raise_for_status().text)

        async def compare_and_count_cache_hits() -> int:
            with patch.object(
                platform.clock, "now_ms", return_value=platform.clock.now_ms()
            ):  # pages count minutes
                with spy_on_templates() as render:
                    shared = {path: await read(path) for path in rng.sample(paths, len(paths))}
                with plain_rendering():
                    for path in paths:
                        assert shared[path] == await read(path)
            return len(paths) - render.call_count

        assert await compare_and_count_cache_hits()
        assert sum([await change_at_random(platform, rng, order["registration"]) for order in orders[::2]])
        await compare_and_count_cache_hits()
        (await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "The Barn"})).raise_for_status()
        await compare_and_count_cache_hits()


@pytest.mark.usefixtures("unexpiring_caches")
async def test_a_personal_value_without_a_placeholder_prevents_the_sharing():
    with patch.object(RegistrationViewBuilder, "_title", lambda viewer, _: f"For {viewer.reader.name}"):
        async with running_platform() as platform:
            event = await platform.open_event(**EVENTS_BY_SCENARIO["free"])
            for name in ("Ada", "Bob", "Eve"):
                link = (await platform.register(event, order_body(name))).json()["link"]
                for _ in range(3):
                    assert f"For {name}" in (await platform.public.get(f"/r/{link}")).text


@pytest.mark.usefixtures("unexpiring_caches")
async def test_buyers_who_share_a_rendering_see_nothing_of_each_other():
    """Each buyer orders from another source, and names a guest."""
    async with running_platform() as platform:
        event = await platform.open_event(**EVENTS_BY_SCENARIO["at the door"])
        wall_clock.freeze()
        secrets_by_link = {}
        for name, referral in (("Adelheid", None), ("Bertram", "flyer"), ("Cosima", "poster")):
            tickets = [{"category": "std"}, {"category": "std", "attendee": {"name": f"Guest of {name}"}}]
            body = order_body(name, referral=referral, seats=tickets)
            order = (await platform.register(event, body)).json()
            codes = [ticket["ticket"] for ticket in order["registration"]["seats"]]
            qr_codes = [ticket_qr_code(platform.service.settings.base_url, event, code) for code in codes]
            secrets = [name, f"Guest of {name}", body["contact"]["email"], order["link"]]
            secrets_by_link[order["link"]] = secrets + [qr_code.svg() for qr_code in qr_codes]
        with spy_on_templates() as render:
            pages = {link: (await platform.public.get(f"/r/{link}")).text for link in secrets_by_link}
        assert render.call_count == 1
        for reader, page in pages.items():
            for owner, secrets in secrets_by_link.items():
                assert {secret in page for secret in secrets} == {owner == reader}


@pytest.mark.usefixtures("unexpiring_caches")
async def test_changed_order_event_or_language_is_shown_immediately():
    async with running_platform() as platform:
        event = await platform.open_event()
        link = (await platform.register(event)).json()["link"]
        assert 'class="qr"' in (await platform.public.get(f"/r/{link}")).text
        assert '<html lang="de"' in (await platform.public.get(f"/r/{link}?lang=de")).text
        await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "The Boathouse"})
        assert "The Boathouse" in (await platform.public.get(f"/r/{link}")).text
        await platform.public.post(f"/v1/registrations/{link}/cancel")
        assert 'class="qr"' not in (await platform.public.get(f"/r/{link}")).text


@pytest.mark.usefixtures("unexpiring_caches")
async def test_waitlisted_orders_share_a_rendering_and_show_their_own_positions():
    """Browsers whose different preferences lead to one translation share the rendering too."""
    async with running_platform() as platform:
        event = await platform.open_event(**ONE_SEAT_EVENT)
        _, *links = [
            (await platform.register(event, order_body(f"Guest{n}"))).json()["link"] for n in range(5)
        ]

        async def read_pages() -> list[str]:
            return [
                without_keys(
                    (await platform.public.get(f"/r/{link}", headers={"Accept-Language": tags})).text
                )
                for link, tags in zip(reversed(links), ("en", "en,de", "en,fr", "en,es"), strict=True)
            ]

        with spy_on_templates() as render:
            shared = await read_pages()
        assert render.call_count == 1
        with plain_rendering():
            assert shared == await read_pages()
        assert len(set(shared)) == len(links)


def test_rendering_is_cached_per_minute_and_never_for_inputs_of_unknown_type():
    """Pages may show the current time, and an unknown object may hide a difference."""
    renderings = SharedRenderings()
    versions = iter(b"%d" % number for number in range(9))

    def page(inputs: object, now_ms: int) -> bytes:
        return renderings.page(inputs, Placeholders({}), now_ms, lambda: next(versions))

    assert [page("a", 1_000), page("a", 59_999), page("b", 59_999), page("a", 60_000)] == [
        b"0",
        b"0",
        b"1",
        b"2",
    ]
    unknown = object()
    assert [page(unknown, 60_000), page(unknown, 60_000)] == [b"3", b"4"]


async def test_service_worker_is_cacheable_but_order_pages_are_not():
    """Order pages are not compressed either, because the compressed size could leak the secret link."""
    async with running_platform() as platform:
        link = (await platform.register(await platform.open_event())).json()["link"]
        page = await platform.public.get(f"/r/{link}", headers={"Accept-Encoding": "br, gzip"})
        assert (page.headers["cache-control"], page.headers.get("content-encoding")) == ("no-store", None)
        worker = await platform.public.get("/r/worker.js")
        assert worker.headers["cache-control"] == "public, max-age=60, immutable"
