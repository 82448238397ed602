"""Reads CSV files for imports and bank statements: detects the encoding and the separator, and parses the
rows.

Lists of names are too short for statistical detection, and a wrong encoding corrupts names silently. So each
common code page is tested, line by line, against the alphabets of its languages. `charset_normalizer` is the
fallback for all others.
"""

from __future__ import annotations

import codecs
import csv
import io
import re
from collections.abc import Callable
from itertools import islice, pairwise
from typing import Final

import charset_normalizer

from veltrix.domain import limits
from veltrix.foundation.spreadsheets.file_overview import ReaderFault, UnreadableFile

_BYTE_ORDER_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_SAMPLE_LINES: Final = 2_000
_WESTERN: Final = (
    *("äöüßé", "àâæçéèêëîïôœùûüÿ", "áéíóúñüªº", "áàâãçéêíóôõúü", "àèéìíîòóùú", "æøåäöéü", "áàéèëïíóöüç"),
    *("àçèéíïòóúü·", "áéíóú"),
)
# The letters of the languages that use each code page, more common code pages first. Icelandic comes after
# Turkish, whose letters have the same bytes.
_ALPHABETS: Final[tuple[tuple[str, tuple[str, ...]], ...]] = (
    ("cp1252", _WESTERN),
    (
        "cp1250",
        ("ąćęłńóśźż", "áčďéěíňóřšťúůýž", "áäčďéíĺľňóôŕšťúýž", "áéíóöőúüű", "ăâîşţ", "čćđšž", "äöüß", "ëç"),
    ),
    ("cp1254", ("âçğıîöşüû",)),
    ("cp1257", ("āčēģīķļņšūž", "ąčęėįšųūž", "äõöüšž")),
    ("cp1252", ("áðéíóúýþæö",)),
    ("cp1251", ("абвгдеёжзийклмнопрстуфхцчшщъыьэюяєіїґўђјљњћџѓќѕ",)),
    ("cp1253", ("αβγδεζηθικλμνξοπρσςτυφχψωάέήίόύώϊϋΐΰ",)),
    ("mac_roman", _WESTERN),
    ("cp850", _WESTERN),
)
_GREEK_OR_CYRILLIC: Final = re.compile("[\u0370-\u04ff]+")
"""A run of Greek or Cyrillic letters."""
_VOWELS: Final = re.compile("[аеёиоуыэюяіїєαεηιουωάέήίόύώ]", re.IGNORECASE)
_PUNCTUATION: Final = frozenset("\u00a0’‘“”„‚«»‹›–—…•·€°§©®™´´ˈ")


def decode(raw: bytes, declared: str = "") -> tuple[str, str]:
    """The text and its encoding. Raises `UnreadableFile`.

    UTF-8 and UTF-16 are recognizable. `declared` decides between code pages that fit equally well.
    """
    for mark, charset in _BYTE_ORDER_MARKS:
        if raw.startswith(mark):
            return _decode_strictly(raw, charset).removeprefix("\ufeff"), charset
    if b"\0" in raw[:4_096]:
        # Latin text in UTF-16 has its zero bytes at odd offsets if it is little-endian.
        charset = "utf-16-le" if raw[1:200:2].count(0) >= raw[:200:2].count(0) else "utf-16-be"
        return _decode_strictly(raw, charset), charset
    try:
        return raw.decode("utf-8"), "utf-8"
    except UnicodeDecodeError:
        charset = _detect_code_page(raw, _declared_code_page(declared))
        return _decode_strictly(raw, charset), charset


def _decode_strictly(raw: bytes, charset: str) -> str:
    try:
        return raw.decode(charset)
    except (UnicodeDecodeError, LookupError):
        raise UnreadableFile(ReaderFault("", "no_charset")) from None


def _declared_code_page(declared: str) -> str:
    """Python's name of the declared encoding, if it is a code page. Windows calls cp1252 latin-1."""
    try:
        name = codecs.lookup(declared).name
    except LookupError:
        return ""
    if name == "iso8859-1":
        return "cp1252"
    return "" if name.startswith("utf") else name


def _detect_code_page(raw: bytes, declared: str) -> str:
    lines = [line for line in re.split(rb"[\r\n]+", raw) if not line.isascii()][:_SAMPLE_LINES]
    scores = [(name, _count_fitting_lines(lines, name, alphabets)) for name, alphabets in _ALPHABETS]
    best = max(fit for _, fit in scores)
    if best > 0:
        fitting = [name for name, fit in scores if fit == best]
        return declared if declared in fitting else fitting[0]
    if declared:
        return declared
    match = charset_normalizer.from_bytes(b"\n".join(lines)).best()
    if match is None:
        raise UnreadableFile(ReaderFault("", "no_charset"))
    return match.encoding


def _count_fitting_lines(lines: list[bytes], code_page: str, alphabets: tuple[str, ...]) -> int:
    """How many lines are written in one of the alphabets; -1 if any line cannot be decoded."""
    fitting = 0
    for line in lines:
        try:
            text = line.decode(code_page)
        except UnicodeDecodeError:
            return -1
        letters = {char for char in text.lower() if not char.isascii()} - _PUNCTUATION
        if _looks_like_words(text) and any(letters <= set(alphabet) for alphabet in alphabets):
            fitting += 1
    return fitting


def _looks_like_words(text: str) -> bool:
    """Whether the text looks like words. A wrong code page puts capitals inside words, mixes scripts, or
    leaves no vowels."""
    if any(
        left.islower() and right.isupper() and not (left.isascii() and right.isascii())
        for left, right in pairwise(text)
    ):
        return False
    for word in _GREEK_OR_CYRILLIC.finditer(text):
        neighbours = text[max(0, word.start() - 1) : word.start()] + text[word.end() : word.end() + 1]
        touches_latin_letter = re.search("[a-z]", neighbours, re.IGNORECASE)
        lacks_vowels = len(word[0]) > 3 and not _VOWELS.search(word[0])
        if touches_latin_letter or lacks_vowels:
            return False
    return True


SEPARATORS: Final = (",", ";", "\t", "|")
_EMPTY_ROW: Final[list[str]] = []
_SAMPLE_CHARS: Final = 64 * 1024
_SEPARATOR_HINT: Final = re.compile(r'"?sep=(.)"?[ ,;\t]*(?:\r\n?|\n)', re.IGNORECASE)
"""A first line that names the separator for Excel."""
_SPACES_AFTER_QUOTE: Final = re.compile(r'(?<=")[ ]+(?=[,;\t|\r\n]|$)')


def read_delimited(
    text: str, rows_max: int, score: Callable[[list[str]], int], *, damaged: bool = False
) -> tuple[list[list[str]], str, int]:
    """Return the rows, the separator, and the number of lines skipped before the rows.

    Raises `UnreadableFile`.

    `score` rates how likely a row is the header row. With `damaged`, a file with unescaped quotation marks is
    read leniently, one row per line.
    """
    csv.field_size_limit(limits.SPREADSHEET_CELL_MAX_CHARS)
    hint = _SEPARATOR_HINT.match(text)
    if hint is not None:
        return _parse_rows(text[hint.end() :], hint.group(1), rows_max), hint.group(1), 1
    separator = _detect_separator(text, score)
    try:
        return _parse_rows(text, separator, rows_max), separator, 0
    except UnreadableFile as error:
        if not damaged or error.faults[0].code != "no_csv":
            raise
        return _parse_leniently(text, separator, rows_max), separator, 0


def _detect_separator(text: str, score: Callable[[list[str]], int]) -> str:
    """The separator that gives the best heading, or else the most frequent one in the first line."""
    sample = text[:_SAMPLE_CHARS]
    first_line = sample.lstrip().splitlines()[0] if sample.strip() else ""

    def quality(separator: str) -> tuple[int, int]:
        reader = csv.reader(io.StringIO(sample, newline=""), delimiter=separator, skipinitialspace=True)
        try:
            best = max(map(score, islice(reader, limits.SPREADSHEET_HEADER_ROWS_MAX)), default=0)
        except csv.Error:
            best = 0
        return best, first_line.count(separator)

    return max(SEPARATORS, key=quality)


def _parse_leniently(text: str, separator: str, rows_max: int) -> list[list[str]]:
    """Parse each line as one row, tolerating unescaped quotation marks."""
    lines = text.splitlines()
    if len(lines) > rows_max + limits.SPREADSHEET_HEADER_ROWS_MAX:
        raise UnreadableFile(ReaderFault("", "too_many", {"most": rows_max}))
    quoted_separator = f'"{separator}"'
    rows = []
    for line in lines:
        if line.startswith('"') and quoted_separator in line:
            without_outer_quotes = line.rstrip(separator)[1:-1]
            rows.append(without_outer_quotes.split(quoted_separator))
        else:
            rows.append(next(csv.reader([line], delimiter=separator), _EMPTY_ROW))
    return rows


def _parse_rows(text: str, separator: str, rows_max: int) -> list[list[str]]:
    for is_retry in (False, True):
        # The second attempt ignores spaces between a closing quotation mark and the separator.
        reader = csv.reader(
            io.StringIO(_SPACES_AFTER_QUOTE.sub("", text) if is_retry else text, newline=""),
            strict=True,
            delimiter=separator,
            skipinitialspace=separator != " ",
        )
        rows: list[list[str]] = []
        filled_rows = 0
        try:
            for row in reader:
                if any(map(str.strip, row)):
                    rows.append(row)
                    filled_rows += 1
                else:
                    rows.append(_EMPTY_ROW)
                if filled_rows > rows_max + limits.SPREADSHEET_HEADER_ROWS_MAX:
                    raise UnreadableFile(ReaderFault("", "too_many", {"most": rows_max}))
        except csv.Error as error:
            if "field larger" in str(error):
                max_chars = limits.SPREADSHEET_CELL_MAX_CHARS
                raise UnreadableFile(
                    ReaderFault("", "long_cell", {"row": len(rows) + 1, "most": max_chars})
                ) from None
            if is_retry:
                raise UnreadableFile(ReaderFault("", "no_csv")) from None
        else:
            return rows
    raise AssertionError("the second attempt returns or raises")
