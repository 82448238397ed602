"""Renders all QR codes: as PNG for mails, whose clients do not show SVG, and as SVG for pages and PDFs.

A module is one square of a code (ISO/IEC 18004). zxing-cpp encodes the text. Every order needs pictures of
its codes, and the library's SVG or Pillow's PNG takes several times as long as the writers here.
"""

from __future__ import annotations

import io
import re
import zlib
from collections.abc import Callable
from functools import cache
from operator import itemgetter
from typing import Final, NamedTuple

import zxingcpp

from veltrix.domain.credentials import ticket_url

ERROR_CORRECTION_LEVEL: Final = "M"  # EPC069-12 prescribes it for bank transfers
MASK: Final = 4  # scanners read every mask, and choosing the best takes four times as long
QUIET_MODULES: Final = 4  # the white border on each side
MODULE_PIXELS: Final = 4  # so that two modules fill one byte of the one-bit image
PNG_SIGNATURE: Final = b"\x89PNG\r\n\x1a\n"

_POSTER_ERROR_CORRECTION_LEVEL: Final = "Q"
_BEST_MASK: Final = -1
_NO_ECI: Final = 0
_PIXEL_DIGITS: Final = bytes.maketrans(b"\x00\xff", b"10")  # a black pixel is a set bit
_PAIR_PIXELS: Final = tuple(
    bytes(b"\xff\xf0\x0f\x00"[octet >> shift & 3] for octet in range(256)) for shift in (6, 4, 2, 0)
)
"""Four `bytes.translate` tables, one for each pair of modules in an octet (a byte of eight modules).

A pair becomes eight one-bit pixels, in which 1 is white: light-light is 0xFF, light-dark 0xF0, and so on.
"""
_PNG_FILTER_UP: Final = 2  # the filter "Up" of a row of pixels


class QrCode(NamedTuple):
    """A code: its width in modules, and its rows. Each row starts a new octet, and a set bit is dark."""

    modules: int
    octets: bytes

    def png(self) -> bytes:
        """The code as a black and white PNG, with its quiet zone."""
        pixels = bytearray(MODULE_PIXELS * len(self.octets))
        for pair, table in enumerate(_PAIR_PIXELS):
            pixels[pair::MODULE_PIXELS] = self.octets.translate(table)
        # The bytes around the pixel rows add the white border, and repeat each row to a module's height.
        split_rows, before, between, after = _png_frame(self.modules)
        # Use small buffers: initializing zlib's default ones takes longer than the compression.
        compressor = zlib.compressobj(1, wbits=12, memLevel=4)
        compressed = (
            compressor.compress(before + between.join(split_rows(bytes(pixels))) + after) + compressor.flush()
        )
        return _png_head(self.modules) + _png_chunk(b"IDAT", compressed) + _PNG_END

    def svg(self, border_modules: int = 2) -> str:
        """The code as SVG without styles or scripts, which the pages' security policy would block."""
        width = _row_octets(self.modules)
        octets = self.octets
        # Each octet has a prepared piece of path. The piece for a row's last octet also moves to the next
        # row.
        strokes, row_ends = _svg_strokes(width)
        commands = [strokes[octet] for octet in octets]
        commands[width - 1 :: width] = [row_ends[octet] for octet in octets[width - 1 :: width]]
        path = "".join(commands)
        side = self.modules + 2 * border_modules
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {side} {side}">'
            f'<path fill="#fff" d="M0 0h{side}v{side}h-{side}z"/>'
            f'<path stroke="#000" d="M{border_modules} {border_modules}.5{path}"/></svg>'
        )


def qr_code(text: str, level: str = ERROR_CORRECTION_LEVEL, mask: int = MASK) -> QrCode:
    """The code of a text in UTF-8.

    It has no ECI, the QR standard's marker of a character set. A bank transfer names its character set in its
    own text, and not every scanner knows the marker.
    """
    barcode = zxingcpp.create_barcode(
        text.encode(), zxingcpp.BarcodeFormat.QRCode, ec_level=level, data_mask=mask, eci=_NO_ECI
    )
    image = barcode.to_image(add_quiet_zones=False)
    modules = image.shape[0]
    pixels = bytes(image)  # type: ignore[call-overload]  # the stubs omit that an image is a buffer
    digits = pixels.translate(_PIXEL_DIGITS)
    rows = [digits[start : start + modules] for start in range(0, len(digits), modules)]
    padding = b"0" * (-modules % 8)
    bits = int(padding.join(rows) + padding, 2)
    return QrCode(modules, bits.to_bytes(modules * _row_octets(modules)))


def ticket_qr_code(base_url: str, event: str, ticket_code: str) -> QrCode:
    """Return the QR code of a ticket's link."""
    return qr_code(ticket_url(base_url, event, ticket_code))


def poster_qr_file(url: str, file_format: str, png_module_pixels: int) -> bytes:
    """A code as an "svg" or "png" file for organizers to print.

    Paper gets creased and the download is rare, so this code has the best mask and more error correction.
    """
    code = qr_code(url, _POSTER_ERROR_CORRECTION_LEVEL, _BEST_MASK)
    if file_format == "svg":
        return code.svg(QUIET_MODULES).encode()
    from PIL import Image  # slow to import, and rarely needed

    side = (code.modules + 2 * QUIET_MODULES) * png_module_pixels
    file = io.BytesIO()
    Image.open(io.BytesIO(code.png())).resize((side, side), Image.Resampling.NEAREST).save(file, "PNG")
    return file.getvalue()


@cache  # there are 40 sizes
def _svg_strokes(width: int) -> tuple[list[str], list[str]]:
    """The path commands for each value of eight modules: inside a row of `width` such octets, and at its
    end."""
    strokes = [
        "".join(
            f"h{len(run)}" if "1" in run else f"m{len(run)} 0" for run in re.findall("0+|1+", f"{octet:08b}")
        )
        for octet in range(256)
    ]
    return strokes, [f"{stroke}m-{8 * width} 1" for stroke in strokes]


@cache  # there are 40 sizes
def _png_head(modules: int) -> bytes:
    side = (modules + 2 * QUIET_MODULES) * MODULE_PIXELS
    header = side.to_bytes(4, "big") * 2 + bytes((1, 0, 0, 0, 0))  # one bit a pixel, grey
    return PNG_SIGNATURE + _png_chunk(b"IHDR", header)


def _png_chunk(kind: bytes, data: bytes) -> bytes:
    body = kind + data
    return len(data).to_bytes(4, "big") + body + zlib.crc32(body).to_bytes(4, "big")


_PNG_END: Final = _png_chunk(b"IEND", b"")


def _row_octets(modules: int) -> int:
    return (modules + 7) // 8


@cache  # there are 40 sizes
def _png_frame(modules: int) -> tuple[Callable[[bytes], tuple[bytes, ...]], bytes, bytes, bytes]:
    """Return a function that splits pixels into rows, and the PNG bytes before, between and after the rows.

    Each row starts with its filter type. A module is several rows high, and the later rows repeat the first.
    """
    size = (modules + 1) // 2  # the bytes of a row of pixels, at two modules per byte
    step = MODULE_PIXELS * _row_octets(modules)  # the same, with the padding to whole octets
    margin = b"\xff" * (QUIET_MODULES // 2)
    start = b"\0" + margin
    # A row of zeros with the filter "Up" repeats the row above it.
    end = margin + (bytes([_PNG_FILTER_UP]) + bytes(size + 2 * len(margin))) * (MODULE_PIXELS - 1)
    quiet_zone = (start + b"\xff" * size + end) * QUIET_MODULES
    split_rows = itemgetter(*(slice(at, at + size) for at in range(0, modules * step, step)))
    return split_rows, quiet_zone + start, end + start, end + quiet_zone
