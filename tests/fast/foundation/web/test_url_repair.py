"""Tests for repairing page URLs that have tracking parameters, wrong case or pasted punctuation.

The pages are `/e/…` (an event), `/r/…` (an order), `/d/…` (the result of a queued request) and `/u/…`
(unsubscribing from mails). API URLs under `/v1` are not repaired.
"""

from __future__ import annotations

import pytest

from tests.support.platform import running_platform
from veltrix.foundation.web.url_repair import lenient_query, repair_url

pytestmark = pytest.mark.extended

ACCEPT_HTML = {"accept": "text/html,application/xhtml+xml,*/*;q=0.8"}
LINK = "r1mz4d2r7l3a"
TRACKING_QUERIES = [
    "fbclid=IwAR0x",
    "utm_source=newsletter&utm_medium=email",
    "gclid=x&gclid=y",
    "mc_cid=1&mc_eid=2",
    "%FF=%FF&=&&x",
    "&".join(f"x{number}=1" for number in range(200)),
]


def repaired(path: str, query: str = "") -> tuple[str, str]:
    """Return the path and query after repair."""
    scope = repair_url({"path": path, "query_string": query.encode()})
    return scope["path"], scope["query_string"].decode()


@pytest.mark.parametrize("query", TRACKING_QUERIES)
async def test_pages_ignore_unknown_query_parameters_but_the_api_rejects_them(query):
    async with running_platform() as platform:
        event = await platform.open_event(slug="autumn")
        link = (await platform.register(event)).json()["link"]
        unsubscribe_token = platform.signer.unsubscribe_token("acme", "0" * 32, "reminder")
        pages = ["/", "/docs", f"/e/{event}", "/e/acme/autumn", f"/r/{link}", f"/r/{link}/change"]
        for path in [*pages, f"/r/{link}/mail", f"/u/acme/reminder/{unsubscribe_token}"]:
            for variant, language in ((query, "en"), (f"lang=de&{query}", "de")):
                response = await platform.public.get(f"{path}?{variant}", headers=ACCEPT_HTML)
                assert response.status_code == 200, (path, variant)
                assert response.headers["content-language"] == language
        api_response = await platform.organizer.get(f"/v1/events?{query}")
        assert api_response.status_code == 400


@pytest.mark.parametrize(
    "path",
    [
        "/e/acme/autumn/", "/E/Acme/AUTUMN", "/e/acme/autumn.", "/e/acme/autumn),", "/e/acme/autumn>",
        '/e/acme/autumn"', "/e/acme/autumn»", "/e/acme/autumn”.", "/e/acme/autumn。", "/e//acme/autumn//",
        "/e/acme/autumn%29", "/e/acme/autumn%C2%BB", "/e/acme/autumn ", "/e/acme/au\u00adtumn",
        "/e/acme/autumn_", "/e/acme/autumn…", "/e/acme/autumn/.",
    ],
)  # fmt: skip
def test_extra_slashes_case_and_trailing_punctuation_are_repaired(path):
    assert repaired(path) == ("/e/acme/autumn", "")


def test_query_embedded_in_the_path_is_recovered():
    assert repaired(f"/r/{LINK}?lang=de") == (f"/r/{LINK}", "lang=de")
    assert repaired(f"/r/{LINK}%3Flang%3Dde", "x=1") == (f"/r/{LINK}", "x=1&lang=de")
    assert repaired("/e/acme/autumn&utm_source=x") == ("/e/acme/autumn", "utm_source=x")


def test_unicode_dashes_in_a_slug_become_hyphens():
    assert repaired("/e/acme/dev\u2010days\u20132027") == ("/e/acme/dev-days-2027", "")


@pytest.mark.parametrize("path", ["/", "/admin", "/assets/kit.css", "/livez/", "/V1/events", "/e"])
def test_urls_of_non_pages_are_unchanged(path):
    assert repaired(path, "a=b") == (path, "a=b")


@pytest.mark.parametrize(
    "query", ["lang=de", "lang=de&amp;x=1", "x=1?lang=de", "lang=de&lang=en", "=&lang=de&%ff"]
)
def test_malformed_query_is_parsed_leniently_and_the_first_value_wins(query):
    assert lenient_query({"query_string": query.encode()})["lang"] == "de"


async def test_mangled_links_open_their_pages():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = await platform.register(event)
        unsubscribe_token = platform.signer.unsubscribe_token("acme", "0" * 32, "reminder")
        await platform.stop_processing()
        waiting = await platform.register(event, prefer="respond-async")
        receipt = waiting.headers["location"].rpartition("/")[2]
        for path in (
            f"/r/{created.json()['link']}",
            f"/d/{receipt}",
            f"/u/acme/reminder/{unsubscribe_token}",
        ):
            for variant in (path, path.upper(), f"{path}/", f"{path}.", f"{path}%3E"):
                response = await platform.public.get(f"{variant}?lang=DE-at", headers=ACCEPT_HTML)
                assert response.status_code == 200, variant
                assert response.headers["content-language"] == "de"


async def test_a_form_may_be_sent_to_a_mangled_address():
    """A mail client's unsubscribe button posts to the link unchanged, and follows no redirect."""
    async with running_platform() as platform:
        unsubscribe_token = platform.signer.unsubscribe_token("acme", "0" * 32, "reminder")
        response = await platform.public.post(
            f"/u/acme/reminder/{unsubscribe_token}/", data={"List-Unsubscribe": "One-Click"}
        )
        assert response.status_code == 200
        assert ">Off<" in response.text


@pytest.mark.parametrize(
    "query", ["seats=x", "seats=-1", "seats=999999999", "seats=", "lang=xx", "lang=", "done=x", "seats=2."]
)
async def test_invalid_query_values_fall_back_to_defaults(query):
    """`n.std` is the quantity field of the ticket type "std". It defaults to 1, and "2." is read as 2."""
    async with running_platform() as platform:
        event = await platform.open_event(categories=[{"key": "std", "price": {"amount_minor": 2500}}])
        page = await platform.public.get(f"/e/{event}?{query}", headers=ACCEPT_HTML)
        assert page.status_code == 200
        assert page.headers["content-language"] == "en"
        assert f'name="n.std" value="{2 if "2" in query else 1}"' in page.text


@pytest.mark.parametrize(
    "path", ["/admin", "/e/acme/none", "/r/r1none", "/u/acme/reminder/u1", "/e", "/x/y/z"]
)
async def test_browser_gets_a_localized_404_page(path):
    async with running_platform() as platform:
        page = await platform.public.get(path, headers=ACCEPT_HTML | {"accept-language": "de-AT,de;q=0.9"})
        assert page.status_code == 404
        assert page.headers["content-type"].startswith("text/html")
        assert 'href="/?lang=de"' in page.text
        assert "Beim Kopieren werden Links manchmal abgeschnitten" in page.text


@pytest.mark.parametrize(
    ("path", "accept"),
    [
        ("/v1/none", ACCEPT_HTML["accept"]),
        ("/v1/events", ACCEPT_HTML["accept"]),
        ("/admin", "*/*"),
        ("/admin", "application/json"),
        ("/e/acme/none", "application/json"),
        ("/r/r1none", "application/problem+json, application/json"),
    ],
)
async def test_api_paths_and_non_html_clients_get_problem_json(path, accept):
    async with running_platform() as platform:
        response = await platform.public.get(path, headers={"accept": accept})
        assert response.headers["content-type"] == "application/problem+json"
        assert response.json()["status"] == response.status_code


@pytest.mark.parametrize("button", ["confirm", "cancel"])
async def test_get_on_an_action_url_redirects_to_the_registration(button):
    async with running_platform() as platform:
        link = (await platform.register(await platform.open_event())).json()["link"]
        assert (await platform.public.post(f"/v1/registrations/{link}/cancel")).is_success
        response = await platform.public.get(f"/r/{link}/{button}?lang=de", headers=ACCEPT_HTML)
        assert (response.status_code, response.headers["location"]) == (303, f"/r/{link}?lang=de")
