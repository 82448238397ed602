"""Owners who joined the organizer `veltrix-doctor` of release 1.0.0 choose another name for their links."""

from contextlib import asynccontextmanager

import pytest

from tests.support.console.browsing import Browser, running_console
from tests.support.console.forms import form_of
from tests.support.series.series import create_weekly_series
from veltrix.domain import limits
from veltrix.ports.documents import Document
from veltrix.ports.notification.settings import Endpoint, NoticeTemplate, Reason, Suppression

pytestmark = pytest.mark.extended

STORED_NAME = "veltrix-doctor"


@asynccontextmanager
async def joined_doctor():
    async with running_console() as (platform, _, sign_in):
        platform.organizer = platform.client(await platform.new_key("write", organizer=STORED_NAME))
        yield platform, sign_in


async def choose(platform, alias):
    return await platform.organizer.put("/v1/branding", json={"alias": alias})


async def test_alias_replaces_the_stored_name_on_pages_and_sells_tickets():
    async with joined_doctor() as (platform, sign_in):
        event = await platform.open_event(slug="concert")
        series = await create_weekly_series(platform)
        series_slug = (await platform.organizer.get(f"/v1/series/{series}")).json()["slug"]
        qr_code = (await platform.organizer.get(f"/v1/events/{event}/qr-code")).content
        owner = await sign_in(organizer=STORED_NAME)
        form = form_of(await owner.open("/console/branding/look"))
        assert form["alias"] == ""
        del form["logo"]
        await owner.client.post("/console/branding", data=form | {"alias": "Jazz"}, files={"logo": ("", b"")})

        for path in (
            "/",
            "/e/jazz",
            "/e/jazz/concert",
            "/e/jazz/calendar.ics",
            "/embed/jazz/events",
            f"/series/jazz/{series_slug}",
            "/console/branding",
            "/console/website",
            f"/console/events/{event}/share",
            f"/console/series/{series}/share",
        ):
            page = await owner.open(path)
            assert (owner.page.status_code, "jazz" in page, STORED_NAME in page) == (200, True, False), path
        assert (await platform.organizer.get(f"/v1/events/{event}/qr-code")).content != qr_code
        buyer = Browser(platform.client())
        form = form_of(await buyer.open("/e/jazz/concert?step=details&n.std=1"))
        await buyer.send(form | {"name": "Ada", "email": "ada@example.org"})
        assert buyer.page.url.path.startswith("/r/")
        assert (await platform.organizer.get(f"/v1/events/{event}")).json()["organizer"] == STORED_NAME


async def test_earlier_links_keep_working_and_other_changes_keep_the_alias():
    async with joined_doctor() as (platform, _):
        await platform.open_event(slug="concert")
        for alias in ("jaz", "", "jazz"):
            assert (await choose(platform, alias)).json()["alias"] == alias
        assert (await platform.organizer.put("/v1/branding", json={"name": "Club"})).json()["alias"] == "jazz"
        for name, status in {STORED_NAME: 200, "jaz": 200, "jazz": 200, "rock": 404}.items():
            assert (await platform.public.get(f"/e/{name}/concert")).status_code == status


@pytest.mark.parametrize("alias", ["acme", "only-members", "veltrix-canary", "evt_1", "jazz/club"])
async def test_invalid_alias_or_name_of_another_organizer_is_refused(alias):
    async with joined_doctor() as (platform, sign_in):
        await sign_in(organizer="only-members")
        assert "/alias" in (response := await choose(platform, alias)).text
        assert response.is_client_error


async def test_a_name_that_only_one_store_knows_is_refused():
    async with joined_doctor() as (platform, _):
        settings = platform.notification_ports.notification_settings
        await platform.documents.add([Document("choir", "invoice_details", "details", b"", 1)])
        await settings.put_endpoint(Endpoint("ep_1", "band", "https://example.org/"))
        await settings.save_template(NoticeTemplate("opera", "confirmed", "en", 1, "Hello", "Hello", "", 1))
        await settings.suppress([Suppression("ballet", "0" * 32, "*", Reason.MANUAL, 1)])
        for name in "choir", "band", "opera", "ballet":
            assert "/alias" in (await choose(platform, name)).text, name
        assert (await choose(platform, "cho")).is_success


async def test_only_earlier_aliases_can_be_chosen_at_the_limit():
    async with joined_doctor() as (platform, _):
        for number in range(limits.ALIASES_MAX):
            assert (await choose(platform, f"jazz-{number}")).is_success
        assert (await choose(platform, "rock")).is_client_error
        assert (await choose(platform, "jazz-0")).is_success


async def test_other_organizers_have_no_alias():
    async with running_console() as (platform, _, sign_in):
        assert (await choose(platform, "jazz")).is_client_error
        assert "alias" not in (await platform.organizer.get("/v1/branding")).json()
        owner = await sign_in()
        for path in ("/console/branding", "/console/branding/look"):
            assert "Name in links" not in await owner.open(path)
