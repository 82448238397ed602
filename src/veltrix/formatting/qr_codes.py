"""Renders all QR codes: as PNG for mails, whose clients do not show SVG, and as SVG for pages and PDFs.

The library segno needs about 2 ms for a code with a fixed mask, and several times as long to choose the best
mask. Scanners read every mask, so the mask is fixed.

Tickets are rendered without the library, in microseconds. QR codes of the same length, version and mask are a
linear function of their bits over GF(2), error correction included, and the ticket links of an event differ
only at their end. So the library renders one link per event, and every ticket is that image with the modules
flipped that depend on the differing bits.
"""

from __future__ import annotations

import io
import re
import zlib
from collections.abc import Iterator, Sequence
from functools import cache, lru_cache
from typing import Final, NamedTuple

import segno
from segno import consts

from veltrix.domain.credentials import ticket_url
from veltrix.domain.identifiers import EVENT

ERROR: Final = "m"
MASK: Final = 4
ALPHABET: Final = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ $%*+-./:"  # ISO/IEC 18004, table 5: two are 11 bits
QUIET_MODULES: Final = 4  # the white border on each side
MODULE_PIXELS: Final = 4  # then a module is one hexadecimal digit of the picture
SIGNATURE: Final = b"\x89PNG\r\n\x1a\n"

_BASE_TICKET: Final = "T1" + "A" * 23
"""The ticket code of the base image, which the library renders."""
_MODE_BITS: Final = 4
_TIMING_COLUMN: Final = 6  # the column that has no data
_FORMAT_ROW: Final = 8  # segno wrongly counts one data module to this row's format information
_GF_POLYNOMIAL: Final = 0x11D  # x^8 + x^4 + x^3 + x^2 + 1, which makes the field of the error correction
_GROUP_BITS: Final = 4
_GROUP: Final = (1 << _GROUP_BITS) - 1
_DATA: Final = frozenset({consts.TYPE_DATA_DARK, consts.TYPE_DATA_LIGHT})
_PNG_FILTER_UP: Final = 2  # the filter "Up" of a row of pixels
_LIGHT_THEN_DARK: Final = re.compile("f*0+")


class Blocks(NamedTuple):
    """How the codewords of a version are divided: the number for error correction in each block, and the data
    codewords of the blocks."""

    correction: int
    data: tuple[int, ...]


_BLOCKS: Final = {
    1: Blocks(10, (16,)),
    2: Blocks(16, (28,)),
    3: Blocks(26, (44,)),
    4: Blocks(18, (32,) * 2),
    5: Blocks(24, (43,) * 2),
    6: Blocks(16, (27,) * 4),
    7: Blocks(18, (31,) * 4),
    8: Blocks(22, (38, 38, 39, 39)),
    9: Blocks(22, (36, 36, 36, 37, 37)),
    10: Blocks(26, (43, 43, 43, 43, 44)),
}
"""ISO/IEC 18004, table 9, for the error correction M."""


class QrCode(NamedTuple):
    """A rendered code: its width in modules, and its pixel rows with the quiet zone, as PNG stores them."""

    modules: int
    pixels: bytes

    @classmethod
    def from_matrix(cls, matrix: Sequence[Sequence[int]]) -> QrCode:
        """The code with these rows of modules, in which 1 is dark."""
        return cls(len(matrix), _pixels_of(matrix))

    def png(self) -> bytes:
        """The code as a black and white PNG, with its quiet zone."""
        return _png_head(self.modules) + _png_chunk(b"IDAT", zlib.compress(self.pixels, 1)) + _PNG_END

    def svg(self, border_modules: int = 2) -> str:
        """The code as SVG without styles or scripts, which the pages' security policy would block."""
        row_bytes, path = _row_bytes(self.modules), []
        for row in range(self.modules):
            start = (QUIET_MODULES + row) * MODULE_PIXELS * row_bytes + 1  # after the filter byte
            digits = self.pixels[start : start + row_bytes - 1].hex()
            path.append(f"M{border_modules} {border_modules + row}.5")
            path.extend(map(_svg_line, _LIGHT_THEN_DARK.findall(digits[QUIET_MODULES:].rstrip("f"))))
        side = self.modules + 2 * border_modules
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {side} {side}">'
            f'<path fill="#fff" d="M0 0h{side}v{side}h-{side}z"/>'
            f'<path stroke="#000" d="{"".join(path)}"/></svg>'
        )


def qr_code(text: str) -> QrCode:
    """The code of any text, encoded as UTF-8. For tickets, `ticket_qr_code` is much faster."""
    return QrCode.from_matrix(_encode_with_segno(text).matrix)


def ticket_qr_code(base_url: str, event: str, ticket: str) -> QrCode:
    """The code of a ticket's link. The first ticket of an event costs as much as `qr_code`."""
    return _ticket_renderer(base_url, event).render(ticket)


def prepare_ticket_qr_codes(base_url: str) -> None:
    """Compute the tables that all events share, so that the first ticket does not wait for them."""
    _ticket_renderer(base_url, EVENT + "0" * 32)


def poster_qr_file(url: str, file_format: str, png_module_pixels: int) -> bytes:
    """A code as an "svg" or "png" file for organizers to print.

    Paper gets creased and the download is rare, so this code has the best mask, and the strongest error
    correction that fits its size.
    """
    file, code = io.BytesIO(), segno.make_qr(url, error=ERROR)
    if file_format == "svg":
        code.save(file, kind="svg", xmldecl=False, omitsize=True, light="#fff")
    else:
        code.save(file, kind="png", scale=png_module_pixels)
    return file.getvalue()


class _TicketRenderer:
    """Renders the tickets of one event. A public URL of over 158 bytes may need a version that `_BLOCKS`
    lacks; then the library renders every ticket."""

    def __init__(self, base_url: str, event: str) -> None:
        self._start = ticket_url(base_url, event, "")
        code = _encode_with_segno(self._start + _BASE_TICKET)
        self._mode = code.mode or "byte"
        self._first = QrCode.from_matrix(code.matrix)
        self._first_pixels = int.from_bytes(self._first.pixels, "big")
        self._first_bits = self._ending_bits(_BASE_TICKET)
        self._changes: tuple[tuple[int, ...], ...] = ()
        if code.version in _BLOCKS:
            length = len(self._start.encode())
            prefix_length = length - length % 2 if self._mode == "alphanumeric" else length
            self._changes = _flip_tables(code.version, self._mode, prefix_length, length + len(_BASE_TICKET))

    def render(self, ticket: str) -> QrCode:
        assert len(ticket) == len(_BASE_TICKET), "a ticket code has one length"
        if not self._changes:
            return qr_code(self._start + ticket)
        pixels, differing_bits = self._first_pixels, self._ending_bits(ticket) ^ self._first_bits
        for changes in self._changes:
            pixels ^= changes[differing_bits & _GROUP]
            differing_bits >>= _GROUP_BITS
        return QrCode(self._first.modules, pixels.to_bytes(len(self._first.pixels), "big"))

    def _ending_bits(self, ticket: str) -> int:
        """The bits of a link's end, from the first pair of characters that differs between tickets."""
        if self._mode != "alphanumeric":
            return int.from_bytes(ticket.encode(), "big")
        text = self._start[len(self._start) - len(self._start) % 2 :] + ticket
        bits = 0
        for index in range(0, len(text) - 1, 2):
            bits = bits << 11 | ALPHABET.index(text[index]) * len(ALPHABET) + ALPHABET.index(text[index + 1])
        return bits << 6 | ALPHABET.index(text[-1]) if len(text) % 2 else bits


@lru_cache(maxsize=200)
def _ticket_renderer(base_url: str, event: str) -> _TicketRenderer:
    return _TicketRenderer(base_url, event)


@lru_cache(maxsize=1024)
def _svg_line(digits: str) -> str:
    """The path commands that skip the light modules ("f") and draw the dark modules ("0") after them."""
    return f"m{digits.count('f')} 0h{digits.count('0')}"


@cache  # there are 40 sizes
def _png_head(modules: int) -> bytes:
    side = (modules + 2 * QUIET_MODULES) * MODULE_PIXELS
    header = side.to_bytes(4, "big") * 2 + bytes((1, 0, 0, 0, 0))  # one bit a pixel, grey
    return SIGNATURE + _png_chunk(b"IHDR", header)


def _png_chunk(kind: bytes, data: bytes) -> bytes:
    body = kind + data
    return len(data).to_bytes(4, "big") + body + zlib.crc32(body).to_bytes(4, "big")


_PNG_END: Final = _png_chunk(b"IEND", b"")


def _encode_with_segno(text: str) -> segno.QRCode:
    # segno prefers Latin-1, but the code of a bank transfer declares UTF-8.
    return segno.make_qr(text, error=ERROR, mask=MASK, encoding="utf-8", boost_error=False)


def _row_bytes(modules: int) -> int:
    """The length of a PNG pixel row, including its filter byte."""
    return 1 + -(-(modules + 2 * QUIET_MODULES) * MODULE_PIXELS // 8)


def _pixels_of(matrix: Sequence[Sequence[int]]) -> bytes:
    """All rows of pixels. A module is several rows high; all but the first are the same as that above."""
    size = _row_bytes(len(matrix))
    repeated_rows = (bytes([_PNG_FILTER_UP]) + bytes(size - 1)) * (MODULE_PIXELS - 1)
    quiet = (b"\0" + b"\xff" * (size - 1) + repeated_rows) * QUIET_MODULES
    rows = []
    for modules in matrix:
        row = "f" * QUIET_MODULES + "".join("0" if module else "f" for module in modules)
        rows.append(b"\0" + bytes.fromhex(row.ljust((size - 1) * 2, "f")) + repeated_rows)
    return quiet + b"".join(rows) + quiet


@lru_cache(maxsize=4)
def _flip_tables(version: int, mode: str, prefix_length: int, length: int) -> tuple[tuple[int, ...], ...]:
    """The pixels that change with the bits after the first `prefix_length` characters of a text.

    Groups of four bits have an entry for each of their 16 values, the lowest group first. `length` is that of
    the text. The result is the same for all events.
    """
    count_bits = {"alphanumeric": (9, 11), "byte": (8, 16)}[mode][version > 9]
    start, end = (
        _MODE_BITS + count_bits + _bit_length(mode, characters) for characters in (prefix_length, length)
    )
    pixel_masks = _bit_pixel_masks(version, mode, length)
    flips_by_bit = [
        sum(
            pixel_masks[codeword * 8 + 7 - bit]
            for codeword, changed in _codewords(version, data_bit)
            for bit in range(8)
            if changed >> bit & 1
        )
        for data_bit in reversed(range(start, end))
    ]
    groups = []
    for first in range(0, len(flips_by_bit), _GROUP_BITS):
        sums = [0]
        for flipped in flips_by_bit[first : first + _GROUP_BITS]:
            sums += [combination ^ flipped for combination in sums]
        groups.append(tuple(sums))
    return tuple(groups)


def _bit_length(mode: str, characters: int) -> int:
    return characters * 8 if mode == "byte" else characters // 2 * 11 + characters % 2 * 6


def _codewords(version: int, data_bit: int) -> Iterator[tuple[int, int]]:
    """The codewords that change with the data bit `data_bit`: their positions in the code, and their changed
    bits."""
    blocks = _BLOCKS[version]
    number, value, block = data_bit // 8, 0x80 >> data_bit % 8, 0
    while number >= blocks.data[block]:
        number, block = number - blocks.data[block], block + 1
    longer = [size for size in blocks.data[:block] if size > number]
    yield sum(min(size, number) for size in blocks.data) + len(longer), value
    correction = _error_correction(blocks.correction, blocks.data[block] - number, value)
    for index, changed in enumerate(correction):
        yield sum(blocks.data) + index * len(blocks.data) + block, changed


def _error_correction(size: int, remaining: int, value: int) -> list[int]:
    """The Reed-Solomon codewords of a block whose only non-zero data codeword is `value`, the
    `remaining`-th from the end."""
    factors = [1]  # of the generator polynomial
    for power in range(size):
        root = _POWERS[power]
        factors = [
            high ^ _gf_multiply(low, root) for high, low in zip([*factors, 0], [0, *factors], strict=True)
        ]
    remainder = [0] * size
    for data in [value] + [0] * (remaining - 1):
        first = data ^ remainder[0]
        remainder = [
            word ^ _gf_multiply(first, factor)
            for word, factor in zip([*remainder[1:], 0], factors[1:], strict=True)
        ]
    return remainder


def _gf_multiply(a: int, b: int) -> int:
    """The product of two codewords in GF(256)."""
    return _POWERS[_EXPONENTS[a] + _EXPONENTS[b]] if a and b else 0


def _powers() -> Iterator[int]:
    """The powers of 2 in GF(256), for two periods of 255."""
    power = 1
    for _ in range(2 * 255):
        yield power
        power = power << 1 ^ (_GF_POLYNOMIAL if power & 0x80 else 0)


_POWERS: Final = tuple(_powers())
_EXPONENTS: Final = {power: exponent for exponent, power in enumerate(_POWERS[:255])}


def _bit_pixel_masks(version: int, mode: str, length: int) -> list[int]:
    """For each codeword bit, its pixels as a bit mask over the whole image.

    Bits run up and down in columns of two modules, from the right, around the function patterns.
    """
    text = "A" * length if mode == "alphanumeric" else "a" * length
    code = segno.make_qr(text, version=version, error=ERROR, mask=MASK, boost_error=False)
    kinds = [list(row) for row in code.matrix_iter(border=0, verbose=True)]
    side = len(kinds)
    size, pixel_masks = _row_bytes(side), []
    rows = (side + 2 * QUIET_MODULES) * MODULE_PIXELS
    upwards, column = True, side - 1
    while column > 0:
        column -= column == _TIMING_COLUMN
        for row in reversed(range(side)) if upwards else range(side):
            for x in (column, column - 1):
                if kinds[row][x] in _DATA or (row, x) == (_FORMAT_ROW, side - _FORMAT_ROW - 1):
                    below = (rows - (row + QUIET_MODULES) * MODULE_PIXELS - 1) * size * 8
                    right = (size - 1) * 8 - (x + QUIET_MODULES + 1) * MODULE_PIXELS
                    pixel_masks.append(((1 << MODULE_PIXELS) - 1) << below + right)
        upwards, column = not upwards, column - 2
    return pixel_masks
