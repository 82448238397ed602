"""Tests that tickets saved in Apple Wallet or Google Wallet ("passes") follow changes to their event.

The in-memory platform talks to local fake Apple and Google servers. The wallet that a test does not use is
pointed at the unused port 9. The number at the end of a download URL is the ticket's number.
"""

from __future__ import annotations

import base64
import io
import json
import zipfile

import pytest

from tests.support.conformance.certificates import Authority
from tests.support.payments.shop import eventually
from tests.support.platform import fast_settings, order_body, running_platform
from tests.support.site.wallet_servers import apple_push_server, google_wallet_server
from tests.support.site.wallet_settings import settings_with_wallets, wallet_files
from tests.support.slots import MUSEUM, slot_order_body
from veltrix.app import service_settings
from veltrix.domain.values import replace
from veltrix.formats.wallets.google import GOOGLE_TOKEN_MAX_CHARS, SAVE_URL
from veltrix.formats.wallets.pass_content import WalletPassContent

PUSH_TOKEN = "a1b2c3"


def read_pass_json(response):
    """Return the parsed `pass.json` of a downloaded Apple Wallet pass."""
    with zipfile.ZipFile(io.BytesIO(response.content)) as archive:
        return json.loads(archive.read("pass.json"))


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """Return a directory with wallet certificates and keys."""
    return wallet_files(tmp_path_factory.mktemp("wallet"))


@pytest.fixture
def updating_settings(files, tmp_path, monkeypatch):
    """Return a factory for settings with pass updates enabled."""
    for cached in (service_settings._apple_push_client, service_settings._google_wallet_client):
        cached.cache_clear()
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "authority.pem"))

    def settings(push_url, google_url):
        account = json.loads((files / "account.json").read_text())
        (tmp_path / "account.json").write_text(json.dumps(account | {"token_uri": f"{google_url}/token"}))
        wallet_settings = settings_with_wallets(
            files,
            UPDATES="true",
            APPLE_PUSH_URL=push_url,
            GOOGLE_URL=google_url,
            GOOGLE_ACCOUNT_FILE=str(tmp_path / "account.json"),
        )
        names = ("apple_passes", "google_passes", "pass_pushes", "pass_objects")
        return replace(
            fast_settings(base_url="http://house"), **{name: getattr(wallet_settings, name) for name in names}
        )

    return settings


async def test_a_pass_on_an_iphone_changes_with_its_event(files, updating_settings, tmp_path):
    """The phone registers, gets a push, lists the changed passes and fetches one.

    Cancelling voids the pass.
    """
    server_certificate = Authority(tmp_path).issue("server")
    dead_tokens = {"dead"}
    async with apple_push_server(*server_certificate, files / "authority.pem", dead_tokens) as (
        push_url,
        pushes,
    ):
        settings = updating_settings(push_url, "http://127.0.0.1:9")
        async with running_platform(settings) as platform:
            event = await platform.open_event()
            created = (await platform.register(event, order_body("Ada"))).json()
            original_pass = read_pass_json(
                await platform.public.get(f"/r/{created['link']}/apple-wallet/1?lang=en")
            )
            service = original_pass["webServiceURL"].removeprefix("http://house") + "/v1"
            serial, pass_type = original_pass["serialNumber"], original_pass["passTypeIdentifier"]
            phone = platform.client(authorization=f"ApplePass {original_pass['authenticationToken']}")
            stranger = platform.client(authorization="ApplePass guessed")
            path = f"{service}/devices/phone-1/registrations/{pass_type}"
            for client, status in ((stranger, 401), (phone, 201), (phone, 200)):
                response = await client.post(f"{path}/{serial}", json={"pushToken": PUSH_TOKEN})
                assert response.status_code == status, response.text
            dead_phone_path = f"{service}/devices/phone-2/registrations/{pass_type}/{serial}"
            assert (await phone.post(dead_phone_path, json={"pushToken": "dead"})).status_code == 201
            assert (await phone.get(f"{path}?passesUpdatedSince=0")).status_code == 204

            change = {"title": "New name", "venue": "Quay", "change_note": "A pipe burst."}
            await platform.organizer.patch(f"/v1/events/{event}", json=change)

            async def both_phones_notified():
                return len(pushes) == 2

            await eventually(both_phones_notified)
            assert {push_token for push_token, *_ in pushes} == {PUSH_TOKEN, "dead"}
            assert pushes[0][1:] == (pass_type, b"{}")
            changed = (await platform.public.get(f"{path}?passesUpdatedSince=0")).json()
            assert changed["serialNumbers"] == [serial]
            assert (await platform.public.get(f"{path}?passesUpdatedSince={'1' * 5000}")).json() == changed
            unchanged = await platform.public.get(f"{path}?passesUpdatedSince={changed['lastUpdated']}")
            assert unchanged.status_code == 204
            latest = await phone.get(f"{service}/passes/{pass_type}/{serial}")
            assert read_pass_json(latest)["eventTicket"]["primaryFields"][0]["value"] == "New name"
            (message,) = read_pass_json(latest)["eventTicket"]["backFields"]
            lines = message["value"].splitlines()
            assert lines[0] == "New place: Quay"
            assert lines[-1] == "A pipe burst."
            assert message["changeMessage"] == "%@"
            conditional_headers = {"if-modified-since": latest.headers["last-modified"]}
            not_modified = await phone.get(
                f"{service}/passes/{pass_type}/{serial}", headers=conditional_headers
            )
            assert not_modified.status_code == 304
            assert (await stranger.get(f"{service}/passes/{pass_type}/{serial}")).status_code == 401

            await platform.public.post(f"/v1/registrations/{created['link']}/cancel")

            async def live_phone_notified_again():
                return len(pushes) == 3  # the dead token gets no second push

            await eventually(live_phone_notified_again)
            voided_pass = read_pass_json(await phone.get(f"{service}/passes/{pass_type}/{serial}"))
            assert voided_pass["voided"] is True
            assert "barcodes" not in voided_pass
            assert (await phone.delete(f"{path}/{serial}")).status_code == 200
            assert (await phone.get(path)).status_code == 204


async def test_a_ticket_in_google_wallet_changes_with_its_event(files, updating_settings):
    """The pass is uploaded to Google first, so the link only references it and stays short."""
    key = json.loads((files / "account.json").read_text())["private_key"].encode()
    async with (
        google_wallet_server(key) as (url, google_server),
        running_platform(updating_settings("http://127.0.0.1:9", url)) as platform,
    ):
        event = await platform.open_event(title="W" * 200, venue="W" * 200)
        created = (await platform.register(event, order_body("A" * 60))).json()
        path = f"/r/{created['link']}/google-wallet/1?lang=en"
        location = (await platform.public.get(path)).headers["location"]
        assert len(location) < 1_200
        ticket_class, ticket = google_server.objects.values()
        assert ticket_class["eventName"]["defaultValue"]["value"] == "W" * 200
        assert (ticket["classId"], ticket["state"]) == (ticket_class["id"], "ACTIVE")
        await platform.organizer.patch(f"/v1/events/{event}", json={"title": "New name"})

        async def is_renamed():
            return (
                google_server.objects[ticket_class["id"]]["eventName"]["defaultValue"]["value"] == "New name"
            )

        await eventually(is_renamed)
        await platform.public.post(f"/v1/registrations/{created['link']}/cancel")

        async def is_inactive():
            return google_server.objects[ticket["id"]]["state"] == "INACTIVE"

        await eventually(is_inactive)
        assert "barcode" not in google_server.objects[ticket["id"]]
        google_server.is_down = True
        bob_link = (await platform.register(event, order_body("Bob"))).json()["link"]
        location = (await platform.public.get(f"/r/{bob_link}/google-wallet/2")).headers["location"]
        token = location.removeprefix(SAVE_URL)
        assert len(token) <= GOOGLE_TOKEN_MAX_CHARS, "the fallback link with the whole pass must fit"


async def test_passes_have_no_web_service_when_updates_are_disabled(files):
    wallet_settings = settings_with_wallets(files)
    assert (wallet_settings.pass_pushes, wallet_settings.pass_objects) == (None, None)
    async with running_platform(fast_settings(apple_passes=wallet_settings.apple_passes)) as platform:
        link = (await platform.register(await platform.open_event())).json()["link"]
        wallet_pass = read_pass_json(await platform.public.get(f"/r/{link}/apple-wallet/1"))
        assert "webServiceURL" not in wallet_pass
        serial, type_ = wallet_pass["serialNumber"], wallet_pass["passTypeIdentifier"]
        assert (await platform.public.get(f"/wallet/en/v1/passes/{type_}/{serial}")).status_code == 404


def test_long_texts_are_truncated_to_fit_a_google_wallet_link(files):
    long_text = "Ü" * 500
    starts_at = "2031-10-04T19:00:00+02:00"
    ends_at = "2031-10-04T22:00:00+02:00"
    url = f"https://tickets.example.org/t/{'a' * 26}/{'T' * 25}"
    content = WalletPassContent(
        f"reg_{'0' * 32}",
        ticket_number=1,
        holder=0,
        event=f"evt_{'0' * 32}",
        title=long_text,
        organizer=long_text,
        venue=long_text,
        starts_at=starts_at,
        ends_at=ends_at,
        name=long_text,
        ticket_type=long_text,
        qr_url=url,
        ticket_code="T" * 25,
        colour="#336699",
        language="en",
    )
    token = (
        settings_with_wallets(files).google_passes.link(content, now_s=1_900_000_000).removeprefix(SAVE_URL)
    )
    assert len(token) <= GOOGLE_TOKEN_MAX_CHARS
    payload = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["payload"]
    assert payload["eventTicketObjects"][0]["ticketHolderName"].startswith("ÜÜÜ")


async def test_each_google_pass_has_the_time_of_its_own_ticket(files, updating_settings):
    """Google takes the time from the pass's class, also after the event has moved."""
    key = json.loads((files / "account.json").read_text())["private_key"].encode()
    async with (
        google_wallet_server(key) as (url, google_server),
        running_platform(updating_settings("http://127.0.0.1:9", url)) as platform,
    ):
        event = await platform.open_event(**MUSEUM)
        for number, name in enumerate(("Ada", "Bob"), 1):
            link = (await platform.register(event, slot_order_body(name, f"entry/{number}"))).json()["link"]
            await platform.public.get(f"/r/{link}/google-wallet/{number}")

        def start_times():
            classes = (
                google_server.objects[ticket["classId"]]
                for ticket in google_server.objects.values()
                if "classId" in ticket
            )
            return [ticket_class["dateTime"]["start"][11:16] for ticket_class in classes]

        async def have_moved():
            return start_times() == ["20:00", "20:30"]

        assert start_times() == ["19:00", "19:30"]
        path = f"/v1/events/{event}/reschedule"
        later = {"starts_at": "2031-10-04T20:00"}
        assert (await platform.organizer.get(f"{path}-impact", params=later)).json()["wallet_passes"] == 2
        await platform.organizer.post(path, json=later)
        await eventually(have_moved)
