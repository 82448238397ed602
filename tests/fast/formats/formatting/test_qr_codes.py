"""Tests that our QR encoder matches the segno library, scans correctly and is cheap.

The encoder uses segno only to prepare shared tables for each size, with a fixed error correction level
(`ERROR_CORRECTION_LEVEL`) and mask pattern (`MASK`). In QR terms, a module is one square and a version is a
size.
"""

from __future__ import annotations

import base64
import io
import re
import struct
import tracemalloc
import uuid
import zlib
from unittest.mock import patch

import pytest
import segno
import typst
import zxingcpp
from hypothesis import given, settings
from hypothesis import strategies as st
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
    QrCode,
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


@settings(max_examples=25)
@given(
    host=st.sampled_from(BASE_URLS),
    ticket_number=st.integers(0, 2**32 - 1),
    secret=st.binary(min_size=32, max_size=32),
)
def test_ticket_code_matches_segno_at_every_size(host, ticket_number, secret):
    ticket = Signer(secret).ticket_code(EVENT, ticket_number, holder=1)
    text = ticket_url(host, EVENT, ticket)
    code = segno.make_qr(text, error=ERROR_CORRECTION_LEVEL, mask=MASK, boost_error=False)
    assert ticket_qr_code(host, EVENT, ticket) == QrCode.from_matrix(code.matrix)


@pytest.mark.parametrize(("characters", "longest"), [("A/Z9:", 311), ("x\n", 213)])
def test_code_matches_segno_at_each_version_boundary(characters, longest):
    """`longest` is the capacity of version 10, in alphanumeric mode and in byte mode."""
    texts = [(characters * 200)[:length] for length in range(1, longest + 2)]
    sizes = [qr_code(text).modules for text in texts]
    boundaries = [index for index in range(1, len(texts)) if sizes[index] != sizes[index - 1]]
    assert len(boundaries) == 10
    for text in (text for index in boundaries for text in texts[index - 2 : index + 1]):
        code = segno.make_qr(text, error=ERROR_CORRECTION_LEVEL, mask=MASK, boost_error=False)
        assert qr_code(text) == QrCode.from_matrix(code.matrix)


@pytest.mark.parametrize("length", [1, 78, 150, 331])
def test_png_has_segnos_modules_and_a_quiet_zone(length):
    text = "BCD\n002 ü"[:length].ljust(length, "x")
    modules = segno.make_qr(text, error="m", encoding="utf-8", mask=MASK, boost_error=False).matrix
    side = len(modules)
    pixels = decode_png(qr_code(text).png())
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


def test_a_bank_transfer_is_encoded_as_utf_8():
    """The code declares UTF-8, so a banking app would misread a name in Latin-1."""
    account = BankTransfer(account_holder="Müller", iban="DE89370400440532013000", bic="COBADEFFXXX", days=10)
    text = transfer_code(account, 4900, "4J7KH-39XJ8")
    assert scan(qr_code(text).png()) == text.encode()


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
@pytest.mark.parametrize("text", ["x" * length for length in (1, 20, 40, 60, 80, 300)], ids=len)
def test_the_svg_has_exactly_the_modules_of_the_code(text, border):
    """Error correction would hide a few wrong modules from a scanner."""
    matrix = segno.make_qr(text, error=ERROR_CORRECTION_LEVEL, mask=MASK, boost_error=False)
    expected = [255 * (1 - module) for row in matrix.matrix_iter(border=border) for module in row]
    side = len(matrix.matrix) + 2 * border
    picture = Image.open(io.BytesIO(render(qr_code(text).svg(border), side_pixels=side)))
    assert list(picture.convert("L").tobytes()) == expected


@pytest.mark.parametrize("base_url", ["http://house", f"https://{'long.' * 19}example.org"])
async def test_pages_render_ticket_codes_without_calling_segno(base_url):
    async with running_platform(fast_settings(base_url=base_url)) as platform:
        event = await platform.open_event()
        order = order_body("Ada", tickets=2)
        created = (await platform.register(event, order)).json()
        links = [
            ticket_url(base_url, created["registration"]["event"], ticket["ticket"]).encode()
            for ticket in created["registration"]["seats"]
        ]
        compute_shared_tables(base_url)
        with patch.object(segno, "make_qr", wraps=segno.make_qr) as library:
            for path in (f"/r/{created['link']}", f"/r/{created['link']}/tickets"):
                page = (await platform.public.get(path)).text
                pictures = re.findall(r'aria-label="[^"]*QR code[^"]*">\s*(<svg.*?</svg>)', page)
                assert [scan(render(svg)) for svg in pictures] == links
        assert library.call_count == 0


def test_many_events_need_bounded_time_and_memory():
    """New events and bank transfers must neither call segno nor grow a cache."""
    account = BankTransfer(account_holder="Müller", iban="DE89370400440532013000", days=10)
    compute_shared_tables(BASE_URLS[0])
    qr_code(transfer_code(account, 4900, "4J7KH-39XJ8"))
    tracemalloc.start()
    try:
        with patch.object(segno, "make_qr", wraps=segno.make_qr) as library:
            for number in range(200):
                ticket_qr_code(BASE_URLS[0], f"evt_ffff{number:028x}", TICKET_CODE)
                qr_code(transfer_code(account, 4900 + number, f"4J7KH-{number:05}"))
        kept_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert library.call_count == 0
    assert kept_bytes < 200_000


def compute_shared_tables(base_url: str) -> None:
    """Draw a ticket of another event, which prepares the patterns of its size."""
    ticket_qr_code(base_url, f"evt_{uuid.uuid4().hex}", TICKET_CODE)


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
