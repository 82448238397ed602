"""The result of reading an uploaded CSV file or workbook: its format, its columns and its errors."""

from __future__ import annotations

from enum import StrEnum
from typing import Any, Final, Literal

import msgspec
from charset_normalizer.utils import iana_name

ChosenStatus = Literal["attending", "paid", "unpaid", ""]
"""The meaning that the organizer assigns to a status value. "" skips the rows with that value."""
_SUPERSETS: Final = {
    "shift_jis": "cp932",
    "koi8_r": "koi8_u",
    "gb2312": "gbk",
    "euc_kr": "cp949",
    "big5": "cp950",
}
"""The code page that includes each of these encodings."""


class ReaderFault(msgspec.Struct, array_like=True):
    """An invalid field: a JSON pointer, and the code of the error text."""

    field: str
    code: str
    params: dict[str, Any] = {}


class UnreadableFile(Exception):
    def __init__(self, *faults: ReaderFault) -> None:
        super().__init__(*(fault.code for fault in faults))
        self.faults = list(faults)


class CodePage(StrEnum):
    """An encoding that is not Unicode."""

    WESTERN = "windows-1252"
    CENTRAL_EUROPEAN = "windows-1250"
    MAC_WESTERN = "macintosh"
    MAC_CENTRAL_EUROPEAN = "mac-latin2"
    DOS_WESTERN = "cp850"
    DOS_CENTRAL_EUROPEAN = "cp852"
    ISO_CENTRAL_EUROPEAN = "iso-8859-2"
    ISO_WESTERN = "iso-8859-15"
    TURKISH = "windows-1254"
    BALTIC = "windows-1257"
    CYRILLIC = "windows-1251"
    MAC_CYRILLIC = "mac-cyrillic"
    DOS_CYRILLIC = "cp866"
    KOI8_CYRILLIC = "koi8-u"
    GREEK = "windows-1253"
    HEBREW = "windows-1255"
    ARABIC = "windows-1256"
    THAI = "cp874"
    JAPANESE = "cp932"
    UNIX_JAPANESE = "euc-jp"
    KOREAN = "cp949"
    SIMPLIFIED_CHINESE = "gbk"
    TRADITIONAL_CHINESE = "cp950"

    @classmethod
    def named(cls, name: str) -> CodePage | None:
        """Find a code page by any of its names, such as `cp1250` and `Windows-1250`."""
        codec = iana_name(name, strict=False)
        codec = _SUPERSETS.get(codec, codec)
        return next((page for page in cls if iana_name(page, strict=False) == codec), None)


class TextEncoding(msgspec.Struct):
    """The encoding in which a file was read, because it is not Unicode.

    `samples` are some cells with accents or other scripts. If they look wrong, send one of the `alternatives`
    as `encoding`. Each shows how it reads these cells.
    """

    name: CodePage
    samples: list[str]
    alternatives: dict[str, list[str]]


class FileReport(msgspec.Struct, omit_defaults=True):
    """How a file was interpreted.

    `columns` maps each heading to its field. `product` names the software that exported the file, if known.
    """

    format: str = ""
    charset: str = ""
    separator: str = ""
    sheet: str = ""
    other_sheets: list[str] = []
    header_row: int = 1
    columns: dict[str, str] = {}
    ignored_columns: list[str] = []
    product: str = ""
    encoding: TextEncoding | None = None


class SeenColumn(msgspec.Struct):
    """A column of a file: its letter, its heading, sample values, and the suggested field.

    `ambiguous_dates`: it has dates such as 3/10/2031, in which day and month are ambiguous.
    `unknown_tickets`: the names to map, if it is the column of tickets.
    `statuses`: what each value means, if it is the column of statuses; null if that is unknown.
    """

    column: str
    heading: str
    samples: list[str]
    field: str | None = None
    ambiguous_dates: bool = False
    unknown_tickets: list[str] = []
    statuses: dict[str, ChosenStatus | None] = {}


class FileOverview(msgspec.Struct):
    """The columns and the number of rows of a file, or why it cannot be used."""

    file: FileReport
    rows: int = 0
    columns: list[SeenColumn] = []
    faults: list[ReaderFault] = []
    rows_without_email: int = 0
