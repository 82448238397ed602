"""QR codes scan, and their pictures are exact. A module is one square of a code, and a version is a size."""

from __future__ import annotations

import base64
import io
import re
import struct
import zlib

import pytest
import segno
import typst
import zxingcpp
from PIL import Image

from tests.support.platform import fast_settings, order_body, running_platform
from veltrix.domain.credentials import Signer, ticket_url
from veltrix.domain.events.event import BankTransfer
from veltrix.domain.money.payment_reference import transfer_code
from veltrix.formats.formatting.qr_codes import (
    ERROR_CORRECTION_LEVEL,
    MASK,
    MODULE_PIXELS,
    QUIET_MODULES,
    poster_qr_file,
    qr_code,
    ticket_qr_code,
)

pytestmark = pytest.mark.extended

TICKET_CODE = Signer(b"s" * 32).ticket_code("evt_" + "1" * 32, ticket_number=4_000_000_000, holder=9)
EVENT = "evt_01a3185c50000003fd9b4a6b28a68dee"
BASE_URLS = (
    "https://tickets.example.org",
    "http://127.0.0.1:8080",
    "https://a.de",
    "https://example.org/tickets",  # lower-case path, which takes more room
    *(f"https://{'long.' * parts}example.org/tickets" for parts in (6, 12, 19, 24, 40)),
)
LENGTHS = (1, 38, 61, 90, 122, 419)
"""Of texts in capitals, each of another version."""


@pytest.mark.parametrize("length", LENGTHS)
def test_png_has_exactly_the_modules_of_the_code_and_a_quiet_zone(length):
    modules = reference_code("X" * length).matrix
    side = len(modules)
    pixels = decode_png(qr_code("X" * length).png())
    assert len(pixels) == len(pixels[0]) == (side + 2 * QUIET_MODULES) * MODULE_PIXELS
    for y, row in enumerate(pixels):
        for x, pixel in enumerate(row):
            module_x = x // MODULE_PIXELS - QUIET_MODULES
            module_y = y // MODULE_PIXELS - QUIET_MODULES
            inside = 0 <= module_x < side and 0 <= module_y < side
            assert pixel == (not modules[module_y][module_x] if inside else True)


def test_ticket_png_is_under_700_bytes_in_base64():
    ticket = Signer(b"s" * 32).ticket_code(EVENT, ticket_number=4_000_000_000, holder=9)
    assert len(base64.b64encode(ticket_qr_code(BASE_URLS[0], EVENT, ticket).png())) < 700


@pytest.mark.parametrize("name", ["Miller", "Müller", "Łódź Żak", "Θέατρο", "東京" * 35])
def test_a_bank_transfer_is_encoded_as_utf_8_at_level_m(name):
    """The code declares UTF-8, so a banking app would misread a name in Latin-1 or Shift JIS."""
    account = BankTransfer(account_holder=name, iban="DE89370400440532013000", bic="COBADEFFXXX", days=10)
    text = transfer_code(account, 4900, "4J7KH-39XJ8")
    (barcode,) = zxingcpp.read_barcodes(Image.open(io.BytesIO(qr_code(text).png())))
    assert (barcode.bytes, barcode.ec_level) == (text.encode(), "M")


def test_a_code_has_no_marker_of_its_character_set():
    """331 bytes fill version 13, the largest of a bank transfer, and leave no room for an ECI."""
    assert qr_code("ü" * 165 + "x").modules == 17 + 4 * 13


def test_poster_files_scan_and_have_more_error_correction():
    url = "https://bücher.example/e/acme/summer?ref=poster"
    png = Image.open(io.BytesIO(poster_qr_file(url, "png", 24)))
    (barcode,) = zxingcpp.read_barcodes(png.convert("L"))
    assert (barcode.text, barcode.ec_level) == (url, "Q")
    assert png.width == 24 * (17 + 4 * int(barcode.extra["Version"]) + 2 * QUIET_MODULES)
    assert scan(render(poster_qr_file(url, "svg", 24).decode())) == url.encode()


@pytest.mark.parametrize(
    "base_url",
    [
        *BASE_URLS,
        "https://ab.de",  # one character more, which shifts the pairs of characters
        "https://bücher.example",
        "https://билеты.example",
        f"https://{'long.' * 40}example.org",
    ],
)
def test_a_scanner_reads_a_ticket_in_both_formats(base_url):
    """An independent renderer and scanner get the ticket's link back, whatever the public URL is."""
    code = ticket_qr_code(base_url, EVENT, TICKET_CODE)
    link = ticket_url(base_url, EVENT, TICKET_CODE).encode()
    assert scan(code.png()) == link
    assert scan(render(code.svg())) == link


@pytest.mark.parametrize("border", [0, 2])
@pytest.mark.parametrize("text", ["X" * length for length in LENGTHS], ids=len)
def test_the_svg_has_exactly_the_modules_of_the_code(text, border):
    """Error correction would hide a few wrong modules from a scanner."""
    matrix = reference_code(text)
    expected = [255 * (1 - module) for row in matrix.matrix_iter(border=border) for module in row]
    side = len(matrix.matrix) + 2 * border
    picture = Image.open(io.BytesIO(render(qr_code(text).svg(border), side_pixels=side)))
    assert list(picture.convert("L").tobytes()) == expected


@pytest.mark.parametrize("base_url", ["http://house", f"https://{'long.' * 19}example.org"])
async def test_pages_show_the_code_of_each_ticket(base_url):
    async with running_platform(fast_settings(base_url=base_url)) as platform:
        event = await platform.open_event()
        order = order_body("Ada", tickets=2)
        created = (await platform.register(event, order)).json()
        links = [
            ticket_url(base_url, created["registration"]["event"], ticket["ticket"]).encode()
            for ticket in created["registration"]["seats"]
        ]
        for path in (f"/r/{created['link']}", f"/r/{created['link']}/tickets"):
            page = (await platform.public.get(path)).text
            pictures = re.findall(r'aria-label="[^"]*QR code[^"]*">\s*(<svg.*?</svg>)', page)
            assert [scan(render(svg)) for svg in pictures] == links


def reference_code(text: str) -> segno.QRCode:
    """The code by an independent encoder."""
    return segno.make_qr(text, error=ERROR_CORRECTION_LEVEL, mask=MASK, boost_error=False)


def render(svg: str, side_pixels: int = 400) -> bytes:
    """Render an SVG to PNG with Typst, on a black page as in dark mode."""
    source = (
        f"#set page(width: {side_pixels}pt, height: {side_pixels}pt, margin: 0pt, fill: black)\n"
        '#image(bytes(sys.inputs.svg), format: "svg", width: 100%)'
    )
    return typst.compile(
        source.encode(), format="png", ppi=72, sys_inputs={"svg": svg}, ignore_system_fonts=True
    )


def scan(png: bytes) -> bytes:
    """Return the content of the only QR code in an image."""
    (barcode,) = zxingcpp.read_barcodes(Image.open(io.BytesIO(png)), zxingcpp.BarcodeFormat.QRCode)
    return barcode.bytes


def decode_png(png: bytes) -> list[list[bool]]:
    """Validate a 1-bit greyscale PNG and return its pixels, with True for white."""
    assert png.startswith(b"\x89PNG\r\n\x1a\n")
    offset = 8
    data = b""
    size = 0
    while offset < len(png):
        (length,) = struct.unpack(">I", png[offset : offset + 4])
        kind, body = png[offset + 4 : offset + 8], png[offset + 8 : offset + 8 + length]
        assert struct.unpack(">I", png[offset + 8 + length : offset + 12 + length]) == (
            zlib.crc32(kind + body),
        )
        if kind == b"IHDR":
            size, height, depth, colour, *rest = struct.unpack(">IIBBBBB", body)
            assert (height, depth, colour, rest) == (size, 1, 0, [0, 0, 0])
        data += body if kind == b"IDAT" else b""
        offset += 12 + length
    raw = zlib.decompress(data)
    width = -(-size // 8)
    rows: list[bytes] = []
    for start in range(0, len(raw), width + 1):
        line = raw[start + 1 : start + 1 + width]
        assert raw[start] in (0, 2)  # PNG filter types None and Up
        if raw[start]:
            line = bytes(delta ^ above for delta, above in zip(line, rows[-1], strict=True))
            assert line == rows[-1], "the Up filter must only be used to repeat a row"
        rows.append(line)
    return [[bool(byte >> (7 - bit) & 1) for byte in row for bit in range(8)][:size] for row in rows]
