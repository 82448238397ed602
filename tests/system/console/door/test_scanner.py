"""The scanner of the console's pages in a real browser: codes in photos, and a camera that shows a ticket."""

from __future__ import annotations

import base64
import io
import json
import random

import pytest
import segno
import zxingcpp
from PIL import Image

from tests.support.browser import browser
from tests.support.console.browsing import a_console
from tests.support.console.camera import film
from tests.support.console.photos import SIZE, drawn, photo
from tests.support.serving import served
from veltrix.texts import texts

PHOTOS = 60
READ = """(async () => {
  const { decode } = await import("/console/assets/qr.js");
  const canvas = document.createElement("canvas");
  const context = canvas.getContext("2d", { willReadFrequently: true });
  const texts = [];
  for (const each of PICTURES) {
    const file = new Blob([Uint8Array.from(atob(each), (byte) => byte.charCodeAt(0))]);
    const picture = await createImageBitmap(file);
    [canvas.width, canvas.height] = [picture.width, picture.height];
    context.drawImage(picture, 0, 0);
    texts.push(decode(context.getImageData(0, 0, canvas.width, canvas.height)));
  }
  return texts;
})()"""
FILM = """(async () => {
  let asked = 0;
  window.BarcodeDetector = class {
    static getSupportedFormats = async () => ["qr_code"];
    async detect() {
      if (asked++) throw new DOMException("gone", "NotSupportedError");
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
PROBLEM = """(async () => {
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
    """What our decoder reads in pictures."""
    sent = json.dumps([base64.b64encode(each).decode() for each in pictures])
    return await tab.run(READ.replace("PICTURES", sent))


def png(picture):
    """A picture as PNG."""
    made = io.BytesIO()
    picture.save(made, "PNG")
    return made.getvalue()


@pytest.mark.slow
async def test_photos_are_read_as_well_as_by_zxing(tab):
    """Of many bad photos, our decoder reads as many as zxing-cpp, and none wrongly."""
    letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
    photos = []
    for seed in range(PHOTOS):
        code = "T1" + "".join(random.Random(seed).choices(letters, k=23))
        photos.append(
            photo(seed, (code, f"https://tickets.example.org/t/{code}", f"Zoë 東京 {seed}")[seed % 3])
        )
    known = 0
    for text, jpeg in photos:
        found = zxingcpp.read_barcodes(Image.open(io.BytesIO(jpeg)), formats=zxingcpp.BarcodeFormat.QRCode)
        known += any(each.text == text for each in found)
    async with a_console() as (house, *_), served(house) as url:
        await tab.open(f"{url}/console/sign-in")
        read = await read_by_browser(tab, [each.jpeg for each in photos])
        none = await read_by_browser(tab, [png(Image.effect_noise(SIZE, 60)), png(Image.new("L", (3, 2)))])
    assert {text for text in read if text} <= {each.text for each in photos}
    assert sum(text == each.text for text, each in zip(read, photos, strict=True)) >= known > PHOTOS * 0.8
    assert none == [None, None]


async def test_every_kind_of_code_is_read(tab):
    """All masks, levels and sizes up to version 15, all ways of writing text, and large photos."""
    made = [
        (segno.make(f"A{version}", version=version, error=level, mask=(version + at) % 8, boost_error=False))
        for version in range(1, 16)
        for at, level in enumerate("LMQH")
    ]
    texts = [f"A{version}" for version in range(1, 16) for _ in range(4)]
    for text, how in (
        ("0123456789012", {"mode": "numeric"}),
        ("HTTPS://EXAMPLE.ORG/A+B", {"mode": "alphanumeric"}),
        ("Zoë", {"encoding": "iso-8859-1"}),
        ("Zoë Ω", {"encoding": "utf-8", "eci": True}),
        ("Привет", {"encoding": "iso-8859-5", "eci": True}),
        ("点茗", {"mode": "kanji"}),
        ("x" * 400, {}),
    ):
        made.append(segno.make(text, micro=False, **how))
        texts.append(text)
    pictures = [png(drawn(each)) for each in made]
    large = Image.new("L", (3000, 2000), 200)
    large.paste(drawn(made[0]).resize((500, 500)), (2100, 300))
    async with a_console() as (house, *_), served(house) as url:
        await tab.open(f"{url}/console/sign-in")
        assert await read_by_browser(tab, [*pictures, png(large)]) == [*texts, texts[0]]


async def test_the_camera_tells_each_ticket_once(tmp_path):
    """Two tickets come into the picture again and again: each is one scan, and stopping ends the camera.

    The browser's own detector is used, which Chromium lacks here, until it fails.
    """
    tickets = [f"T1{letter * 23}" for letter in "AB"]
    pictures = [drawn(segno.make_qr(each, error="m")) for each in tickets]
    film(tmp_path / "film.y4m", pictures, 4)
    options = (
        "--use-fake-ui-for-media-stream",
        "--use-fake-device-for-media-stream",
        f"--use-file-for-fake-video-capture={tmp_path / 'film.y4m'}",
    )
    async with a_console() as (house, *_), served(house) as url:
        with browser(tmp_path, *options) as tab:
            await tab.open(f"{url}/console/sign-in")
            codes, source = await tab.run(FILM.replace("WANTED", "3"))
    assert sorted(codes) == [*tickets, "read by the browser"]
    assert source is None


@pytest.mark.parametrize(("host", "reason"), [("127.0.0.1", "missing"), ("door.test", "insecure")])
async def test_without_a_camera_the_reason_is_known(tab, host, reason):
    """No camera and no HTTPS have their own words on the page."""
    async with a_console() as (house, *_), served(house) as url:
        await tab.open(f"{url.replace('127.0.0.1', host)}/console/sign-in")
        assert await tab.run(PROBLEM) == reason
    assert reason in texts("en", "console")["doors"]["no_camera"]


async def test_a_refused_camera_is_explained(tmp_path):
    """Who said no when the browser asked reads where to change that."""
    async with a_console() as (house, *_), served(house) as url:
        with browser(tmp_path, "--use-fake-device-for-media-stream") as tab:
            await tab.deny("camera")
            await tab.open(f"{url}/console/sign-in")
            assert await tab.run(PROBLEM) == "refused"
    assert "settings" in texts("en", "console")["doors"]["no_camera"]["refused"]
