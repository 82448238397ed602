"""Browser tests of the console's QR scanner, with generated photos and a fake camera."""

from __future__ import annotations

import base64
import io
import json
import random

import pytest
import segno
import zxingcpp
from PIL import Image
from starlette.responses import Response

from tests.support.browser import browser
from tests.support.console.browsing import running_console
from tests.support.console.camera import camera_options, write_video
from tests.support.console.door_page import join_as_helper, result_of, wait_on_page
from tests.support.console.photos import SIZE, photo, render_code
from tests.support.serving import served, served_app
from veltrix.formats.texts import texts

PHOTO_COUNT = 60
DECODE_PICTURES = """(async () => {
  const { decode } = await import("/console/assets/camera.js");
  const canvas = document.createElement("canvas");
  const context = canvas.getContext("2d", { willReadFrequently: true });
  const texts = [];
  for (const data of PICTURES) {
    const file = new Blob([Uint8Array.from(atob(data), (byte) => byte.charCodeAt(0))]);
    const picture = await createImageBitmap(file);
    [canvas.width, canvas.height] = [picture.width, picture.height];
    context.drawImage(picture, 0, 0);
    texts.push((await decode(context.getImageData(0, 0, canvas.width, canvas.height)))[0] ?? null);
  }
  return texts;
})()"""
SCAN_FROM_CAMERA = """(async () => {
  let calls = 0;
  window.BarcodeDetector = class {
    static getSupportedFormats = async () => ["qr_code"];
    async detect() {
      if (calls++) throw new DOMException("gone", "NotSupportedError");
      return [{ rawValue: "read by the browser" }];
    }
  };
  const { startCamera } = await import("/console/assets/camera.js");
  const video = document.body.appendChild(document.createElement("video"));
  const codes = [];
  await new Promise((resolve) => {
    window.camera = startCamera(video, (code) => codes.push(code) === WANTED && resolve());
  });
  for (let frames = 0; frames < 20; frames++) {
    await new Promise((resolve) => video.requestVideoFrameCallback(resolve));
  }
  window.camera.stop();
  return [codes, video.srcObject];
})()"""
"""JavaScript that scans WANTED codes and 20 more frames, then returns the codes and the video source."""
GET_CAMERA_ERROR = """(async () => {
  const { startCamera } = await import("/console/assets/camera.js");
  const video = document.body.appendChild(document.createElement("video"));
  return new Promise((resolve) => startCamera(video, () => {}, resolve));
})()"""


@pytest.fixture(scope="module")
def tab(tmp_path_factory):
    """One browser for the tests that need no camera."""
    with browser(
        tmp_path_factory.mktemp("browser"), "--host-resolver-rules=MAP door.test 127.0.0.1"
    ) as started:
        yield started


async def read_by_browser(tab, pictures):
    """Return the text that the page's decoder reads from each picture."""
    encoded = json.dumps([base64.b64encode(picture).decode() for picture in pictures])
    return await tab.run(DECODE_PICTURES.replace("PICTURES", encoded))


async def open_door(tab, platform, url):
    """Open the check-in page of a new event."""
    event = await platform.open_event()
    await join_as_helper(tab, url, (await platform.organizer.post(f"/v1/events/{event}/doors")).json()["url"])


def png(picture):
    buffer = io.BytesIO()
    picture.save(buffer, "PNG")
    return buffer.getvalue()


@pytest.mark.slow
async def test_decoder_reads_as_many_poor_photos_as_zxing_and_none_wrongly(tab):
    letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
    photos = []
    for seed in range(PHOTO_COUNT):
        code = "T1" + "".join(random.Random(seed).choices(letters, k=23))
        photos.append(
            photo(seed, (code, f"https://tickets.example.org/t/{code}", f"Zoë 東京 {seed}")[seed % 3])
        )
    read_by_zxing = 0
    for text, jpeg in photos:
        barcodes = zxingcpp.read_barcodes(Image.open(io.BytesIO(jpeg)), formats=zxingcpp.BarcodeFormat.QRCode)
        read_by_zxing += any(barcode.text == text for barcode in barcodes)
    async with running_console() as (platform, *_), served(platform) as url:
        await open_door(tab, platform, url)
        decoded_texts = await read_by_browser(tab, [sample.jpeg for sample in photos])
        without_code = await read_by_browser(
            tab, [png(Image.effect_noise(SIZE, 60)), png(Image.new("L", (3, 2)))]
        )
    assert {text for text in decoded_texts if text} <= {sample.text for sample in photos}
    assert (
        sum(text == sample.text for text, sample in zip(decoded_texts, photos, strict=True))
        >= read_by_zxing
        > PHOTO_COUNT * 0.8
    )
    assert without_code == [None, None]


async def test_decoder_reads_all_masks_levels_versions_and_encodings(tab):
    codes = [
        (
            segno.make(
                f"A{version}", version=version, error=level, mask=(version + index) % 8, boost_error=False
            )
        )
        for version in range(1, 16)
        for index, level in enumerate("LMQH")
    ]
    texts = [f"A{version}" for version in range(1, 16) for _ in range(4)]
    for text, options in (
        ("0123456789012", {"mode": "numeric"}),
        ("HTTPS://EXAMPLE.ORG/A+B", {"mode": "alphanumeric"}),
        ("Zoë", {"encoding": "iso-8859-1"}),
        ("Zoë Ω", {"encoding": "utf-8", "eci": True}),
        ("Привет", {"encoding": "iso-8859-5", "eci": True}),
        ("点茗", {"mode": "kanji"}),
        ("x" * 400, {}),
    ):
        codes.append(segno.make(text, micro=False, **options))
        texts.append(text)
    pictures = [png(render_code(code)) for code in codes]
    large = Image.new("L", (3000, 2000), 200)
    large.paste(render_code(codes[0]).resize((500, 500)), (2100, 300))
    async with running_console() as (platform, *_), served(platform) as url:
        await open_door(tab, platform, url)
        assert await read_by_browser(tab, [*pictures, png(large)]) == [*texts, texts[0]]


async def test_camera_reports_each_ticket_once_although_it_reappears(tmp_path):
    """Chromium has no BarcodeDetector here.

    A stub succeeds once and then fails, which forces the page's decoder.
    """
    tickets = [f"T1{letter * 23}" for letter in "AB"]
    pictures = [render_code(segno.make_qr(ticket, error="m")) for ticket in tickets]
    write_video(tmp_path / "film.y4m", pictures, frames=4)
    async with running_console() as (platform, *_), served(platform) as url:
        with browser(tmp_path, *camera_options(tmp_path / "film.y4m")) as tab:
            await open_door(tab, platform, url)
            codes, source = await tab.run(SCAN_FROM_CAMERA.replace("WANTED", "3"))
    assert sorted(codes) == [*tickets, "read by the browser"]
    assert source is None


async def test_a_decoder_that_did_not_load_is_reported_and_loads_at_the_next_attempt(tmp_path):
    write_video(tmp_path / "film.y4m", [render_code(segno.make_qr("no ticket"))], frames=4)
    words = texts("en", "console")["doors"]
    is_available = False
    async with running_console() as (platform, *_):

        async def app(scope, receive, send):
            is_refused = scope["path"].endswith(".wasm") and not is_available
            await (Response(status_code=502) if is_refused else platform.service.app)(scope, receive, send)

        async with served_app(app) as url:
            with browser(tmp_path, *camera_options(tmp_path / "film.y4m")) as tab:
                await open_door(tab, platform, url)
                await tab.click(words["camera"])
                message = json.dumps(words["no_camera"]["unloaded"])
                await wait_on_page(tab, f"document.body.innerText.includes({message})")
                is_available = True
                await tab.click(words["camera"])
                assert (await result_of(tab))[0] == "no"


@pytest.mark.parametrize(("host", "reason"), [("127.0.0.1", "missing"), ("door.test", "insecure")])
async def test_missing_camera_and_missing_https_have_their_own_messages(tab, host, reason):
    async with running_console() as (platform, *_), served(platform) as url:
        await tab.open(f"{url.replace('127.0.0.1', host)}/console/sign-in")
        assert await tab.run(GET_CAMERA_ERROR) == reason
    assert reason in texts("en", "console")["doors"]["no_camera"]


async def test_denied_camera_permission_points_to_the_browser_settings(tmp_path):
    async with running_console() as (platform, *_), served(platform) as url:
        with browser(
            tmp_path, "--use-fake-device-for-media-stream", "--use-fake-ui-for-media-stream=deny"
        ) as tab:
            await tab.open(f"{url}/console/sign-in")
            assert await tab.run(GET_CAMERA_ERROR) == "refused"
    assert "settings" in texts("en", "console")["doors"]["no_camera"]["refused"]
