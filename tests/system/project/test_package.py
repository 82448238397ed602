"""The contents of the built wheel."""

import asyncio
import io
import subprocess
import sys
import zipfile
from email import message_from_bytes
from pathlib import Path

import pytest
from PIL import Image

from tests.support.browser import browser
from tests.support.console.camera import camera_options, write_video
from tests.support.console.door_page import join_as_helper, result_of, wait_on_page
from tests.support.docs.server.wheel import build_wheel
from tests.support.e2e.running import ServerProcess, key_of, person
from tests.support.paths import ROOT
from veltrix.formats.texts import texts


@pytest.fixture(scope="module")
def wheel(tmp_path_factory) -> Path:
    return build_wheel(ROOT, tmp_path_factory.mktemp("wheel"))


def test_the_package_has_the_sql_files(wheel):
    """A built wheel has every SQL file of the source; no database can be created without them."""
    packaged = {name for name in zipfile.ZipFile(wheel).namelist() if name.endswith(".sql")}
    assert packaged == {str(path.relative_to(ROOT / "src")) for path in (ROOT / "src").rglob("*.sql")}
    assert packaged


def test_the_package_has_the_licences_of_its_decoder(wheel):
    licences = {Path(name).name for name in zipfile.ZipFile(wheel).namelist() if "/licenses/" in name}
    assert {"zxing_license.txt", "zxing_notice.txt"} < licences


async def test_the_installed_package_sells_a_ticket_that_a_phone_scans_offline(wheel, tmp_path):
    """The camera sees the mailed picture, and starts after the server has ended and the page reloaded."""
    site = tmp_path / "site"
    install = [sys.executable, "-m", "uv", "pip", "install", "--no-deps", "--target", site, wheel]
    await asyncio.to_thread(subprocess.run, install, check=True, capture_output=True)
    server = ServerProcess(tmp_path / "data")
    server.settings = {"PYTHONPATH": str(site)}  # the dependencies are those of this environment
    await server.start()
    try:
        key = await server.key()
        event = await server.open_event(key)
        async with server.organizer(key) as organizer:
            headers = {"idempotency-key": key_of(1)}
            sold = await organizer.post(f"/v1/events/{event}/registrations", json=person(1), headers=headers)
            assert sold.is_success, sold.text
            link = (await organizer.post(f"/v1/events/{event}/doors")).json()["url"]
        write_video(tmp_path / "film.y4m", [await mailed_picture(server)], frames=4)
        with browser(tmp_path, *camera_options(tmp_path / "film.y4m")) as phone:
            await join_as_helper(phone, server.url, link)
            await wait_on_page(phone, "document.querySelector('[data-door]').dataset.kept")
            await server.stop()
            await phone.clear_http_cache()
            await phone.leave("location.reload()")
            await wait_on_page(phone, "document.querySelector('[data-door]').dataset.ready")
            await phone.click(texts("en", "console")["doors"]["camera"])
            colour, message = await result_of(phone)
            assert colour == "yes" and "Person 1" in message
    finally:
        if server.process.returncode is None:
            await server.stop()


async def mailed_picture(server: ServerProcess) -> Image.Image:
    """Wait for the server's only mail, and return its QR code."""
    while not (mails := server.mails()):  # noqa: ASYNC110 - another process writes the file
        await asyncio.sleep(0.1)
    parts = message_from_bytes(mails[0].read_bytes()).walk()
    (png,) = (part.get_payload(decode=True) for part in parts if part.get_content_type() == "image/png")
    return Image.open(io.BytesIO(png)).convert("L")
