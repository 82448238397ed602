"""Renders all QR codes: as PNG for mails, whose clients do not show SVG, and as SVG for pages and PDFs.

The terms are those of ISO/IEC 18004: a module is one square of a code, a version is a code size, and a
codeword is one byte of data or error correction.

The library segno needs about 2 ms for a code with a fixed mask, and several times as long to choose the best
mask. Scanners read every mask, so the mask is fixed.

Every order needs QR codes, so up to version 10 segno only draws one template per version. This module fills
in the data and its error correction, in microseconds.
"""

from __future__ import annotations

import io
import re
import zlib
from collections.abc import Callable, Iterator, Sequence
from functools import cache, lru_cache
from operator import itemgetter
from typing import Final, NamedTuple

import segno
from segno import consts

from veltrix.domain.credentials import ticket_url

ERROR_CORRECTION_LEVEL: Final = "m"
MASK: Final = 4
ALPHABET: Final = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ $%*+-./:"  # ISO/IEC 18004, table 5
QUIET_MODULES: Final = 4  # the white border on each side
MODULE_PIXELS: Final = 4  # so that two modules fill one byte of the one-bit image
PNG_SIGNATURE: Final = b"\x89PNG\r\n\x1a\n"

_ALPHANUMERIC: Final = re.compile(f"[{re.escape(ALPHABET)}]+")
_ALPHABET_VALUES: Final = bytes.maketrans(ALPHABET.encode(), bytes(range(len(ALPHABET))))
_PAIR_PIXELS: Final = tuple(
    bytes(b"\xff\xf0\x0f\x00"[octet >> shift & 3] for octet in range(256)) for shift in (6, 4, 2, 0)
)
"""Four `bytes.translate` tables, one for each pair of modules in an octet (a byte of eight modules).

A pair becomes eight one-bit pixels, in which 1 is white: light-light is 0xFF, light-dark 0xF0, and so on.
"""
_PADDING: Final = b"\xec\x11"
_TERMINATOR_BITS: Final = 4
_MODE_BITS: Final = 4
_TIMING_COLUMN: Final = 6  # the column that has no data
_FORMAT_ROW: Final = 8  # segno wrongly counts one data module to this row's format information
_GF_POLYNOMIAL: Final = 0x11D  # x^8 + x^4 + x^3 + x^2 + 1, which defines GF(256) for error correction
_DATA_MODULE_TYPES: Final = frozenset({consts.TYPE_DATA_DARK, consts.TYPE_DATA_LIGHT})
_PNG_FILTER_UP: Final = 2  # the filter "Up" of a row of pixels


class Blocks(NamedTuple):
    """How the codewords of a version are divided into blocks.

    `correction` is the number of error correction codewords in every block, and `data` has each block's
    number of data codewords.
    """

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
    """A code: its width in modules, and its rows. Each row starts a new octet, and a set bit is dark."""

    modules: int
    octets: bytes

    @classmethod
    def from_matrix(cls, matrix: Sequence[Sequence[int]]) -> QrCode:
        """The code with these rows of modules, in which 1 is dark."""
        return cls.from_digits(len(matrix), _digits_of(matrix))

    @classmethod
    def from_digits(cls, modules: int, digits: bytes | bytearray) -> QrCode:
        """The code whose octets have these binary digits."""
        return cls(modules, int(digits, 2).to_bytes(len(digits) // 8))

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


def qr_code(text: str) -> QrCode:
    """The code of any text, encoded as UTF-8."""
    if (message := _message(text)) is None:
        return QrCode.from_matrix(_encode_with_segno(text).matrix)
    version, data = message
    return _layout(version).draw(_codewords(data, _BLOCKS[version]))


def ticket_qr_code(base_url: str, event: str, ticket_code: str) -> QrCode:
    """Return the QR code of a ticket's link."""
    return qr_code(ticket_url(base_url, event, ticket_code))


def poster_qr_file(url: str, file_format: str, png_module_pixels: int) -> bytes:
    """A code as an "svg" or "png" file for organizers to print.

    Paper gets creased and the download is rare, so this code has the best mask, and the strongest error
    correction that fits its size.
    """
    file = io.BytesIO()
    code = segno.make_qr(url, error=ERROR_CORRECTION_LEVEL)
    if file_format == "svg":
        code.save(file, kind="svg", xmldecl=False, omitsize=True, light="#fff")
    else:
        code.save(file, kind="png", scale=png_module_pixels)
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


def _encode_with_segno(text: str, version: int | None = None) -> segno.QRCode:
    # segno prefers Latin-1, but the code of a bank transfer declares UTF-8.
    return segno.make_qr(
        text, version=version, error=ERROR_CORRECTION_LEVEL, mask=MASK, encoding="utf-8", boost_error=False
    )


def _row_octets(modules: int) -> int:
    return (modules + 7) // 8


def _digits_of(matrix: Sequence[Sequence[int]]) -> bytes:
    width = 8 * _row_octets(len(matrix))
    return "".join("".join(map(str, row)).ljust(width, "0") for row in matrix).encode()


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


class _Mode(NamedTuple):
    """An encoding mode. `count_bits` is the width of the character count up to version 9, and above it."""

    indicator: int
    count_bits: tuple[int, int]


_ALPHANUMERIC_MODE: Final = _Mode(0b0010, (9, 11))
_BYTE_MODE: Final = _Mode(0b0100, (8, 16))


def _encode(text: str) -> tuple[_Mode, int, int, int]:
    """Return the mode, the character count, the encoded text as an integer, and its length in bits."""
    data = text.encode()
    if not _ALPHANUMERIC.fullmatch(text):
        return _BYTE_MODE, len(data), int.from_bytes(data), 8 * len(data)
    values = data.translate(_ALPHABET_VALUES)
    bits = 0
    base = len(ALPHABET)
    # A pair of characters takes 11 bits, and a remaining single character takes 6.
    for first, second in zip(values[::2], values[1::2], strict=False):
        bits = bits << 11 | first * base + second
    pairs, odd = divmod(len(data), 2)
    if odd:
        bits = bits << 6 | values[-1]
    return _ALPHANUMERIC_MODE, len(data), bits, 11 * pairs + 6 * odd


def _message(text: str) -> tuple[int, bytes] | None:
    """Return the smallest version that fits and the data codewords, or None above version 10."""
    mode, count, bits, length = _encode(text)
    for version, blocks in _BLOCKS.items():
        count_bits = mode.count_bits[1 if version > 9 else 0]
        total = _MODE_BITS + count_bits + length
        if total <= 8 * sum(blocks.data):
            header = (mode.indicator << count_bits) | count
            return version, _padded((header << length) | bits, total, sum(blocks.data))
    return None


def _padded(bits: int, length: int, capacity: int) -> bytes:
    """The bits as `capacity` data codewords. Like segno, it adds at least one zero after the terminator."""
    size = (length + _TERMINATOR_BITS) // 8 + 1
    return ((bits << (8 * size - length)).to_bytes(size) + _PADDING * (capacity // 2))[:capacity]


def _codewords(data: bytes, blocks: Blocks) -> bytes:
    """The data and its error correction, each interleaved block by block."""
    count = len(blocks.data)
    shortest = blocks.data[0]
    start = 0
    interleaved = bytearray(count * shortest)
    last_words = b""
    correction = bytearray(count * blocks.correction)
    for index, size in enumerate(blocks.data):
        block = data[start : start + size]
        start = start + size
        interleaved[index::count] = block[:shortest]
        last_words += block[shortest:]
        correction[index::count] = _error_correction(block, blocks.correction)
    return bytes(interleaved + last_words + correction)


@lru_cache(maxsize=64)  # an event's tickets, or an account's transfers, differ only in their last blocks
def _error_correction(block: bytes, size: int) -> bytes:
    """The `size` Reed-Solomon codewords of a block."""
    multiples = _generator_multiples(size)
    remainder = 0
    shift = 8 * size - 8
    # Polynomial long division. Each byte of `remainder` is a coefficient, and XOR subtracts in GF(256).
    for word in block:
        leading = remainder >> shift
        remainder = ((remainder ^ (leading << shift)) << 8) ^ multiples[leading ^ word]
    return remainder.to_bytes(size)


@cache
def _generator_multiples(size: int) -> tuple[int, ...]:
    """Return the generator polynomial, without its leading coefficient, times each codeword value."""
    coefficients = [1]
    for root in _POWERS[:size]:
        coefficients = [
            high ^ _gf_multiply(low, root)
            for high, low in zip([*coefficients, 0], [0, *coefficients], strict=True)
        ]
    return tuple(
        int.from_bytes(bytes(_gf_multiply(word, coefficient) for coefficient in coefficients[1:]))
        for word in range(256)
    )


def _gf_multiply(a: int, b: int) -> int:
    """The product of two codewords in GF(256)."""
    return _POWERS[_EXPONENTS[a] + _EXPONENTS[b]] if a and b else 0


def _powers() -> Iterator[int]:
    """The powers of 2 in GF(256), for two periods of 255."""
    power = 1
    for _ in range(2 * 255):
        yield power
        power = (power << 1) ^ (_GF_POLYNOMIAL if power & 0x80 else 0)


_POWERS: Final = tuple(_powers())
_EXPONENTS: Final = {power: exponent for exponent, power in enumerate(_POWERS[:255])}


class _Layout(NamedTuple):
    """A template for drawing QR codes of one version (size)."""

    modules: int
    digits: bytes
    """A sample code as ASCII binary digits, whose data modules `draw` overwrites."""
    length: int
    """The number of data modules."""
    mask: int
    """The mask pattern to XOR with the data bits."""
    runs: list[tuple[slice, slice]]
    """Pairs of slices that map the data bits to their positions in `digits`."""

    def draw(self, codewords: bytes) -> QrCode:
        spare_bits = self.length - 8 * len(codewords)
        bits = (int.from_bytes(codewords) << spare_bits) ^ self.mask
        data = bytearray(f"{bits:0{self.length}b}", "ascii")
        digits = bytearray(self.digits)
        for source, target in self.runs:
            digits[target] = data[source]
        return QrCode.from_digits(self.modules, digits)


@cache
def _layout(version: int) -> _Layout:
    code = _encode_with_segno("a", version)
    side = len(code.matrix)
    positions = list(_data_modules(code))
    mask = "".join(str(1 - (row // 2 + column // 3) % 2) for row, column in positions)  # formula of `MASK`
    targets = [8 * _row_octets(side) * row + column for row, column in positions]
    digits = _digits_of(code.matrix)
    return _Layout(side, digits, len(positions), int(mask, 2), [*_runs(targets, 0), *_runs(targets, 1)])


def _data_modules(code: segno.QRCode) -> Iterator[tuple[int, int]]:
    """Row and column of each bit. Bits run up and down in columns of two modules, from the right, around the
    function patterns."""
    kinds = [list(row) for row in code.matrix_iter(border=0, verbose=True)]
    side = len(kinds)
    upwards = True
    column = side - 1
    while column > 0:
        if column == _TIMING_COLUMN:
            column -= 1
        for row in reversed(range(side)) if upwards else range(side):
            for x in (column, column - 1):
                if kinds[row][x] in _DATA_MODULE_TYPES or (row, x) == (_FORMAT_ROW, side - _FORMAT_ROW - 1):
                    yield row, x
        upwards = not upwards
        column = column - 2


def _runs(targets: Sequence[int], start: int) -> Iterator[tuple[slice, slice]]:
    """Yield (source, target) slices for every second bit from `start`, grouping evenly spaced targets."""
    while start < len(targets):
        end = start + 2
        step = targets[end] - targets[start] if end < len(targets) else 1
        while end < len(targets) and targets[end] - targets[end - 2] == step:
            end += 2
        yield slice(start, end, 2), slice(targets[start], targets[end - 2] + (1 if step > 0 else -1), step)
        start = end
