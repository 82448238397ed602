"""The multilingual vocabulary for importing seating plans from spreadsheets.

Recognizes column headings, lines with totals, and the labels of rows and seats.
"""

from __future__ import annotations

import re
from typing import Final

from veltrix.domain.seats.hall import TABLE_MARK
from veltrix.features.imports.parsing.layouts import layout_key

# The space-separated headings that identify each field. "last" ends a range of seats that "seat" begins.
_HEADINGS: Final = {
    "section": "section zone block sector tier level floor bereich sektor ebene secteur niveau zona settore"
    " seccion setor vak сектор ブロック القسم",
    "row": "row reihe sitzreihe rangee fila rij rząd ряд 列 صف الصف rang",
    "table": "table tisch mesa tavolo tafel stół стіл テーブル طاولة",
    "seat": "seat platz sitzplatz sitz place siege asiento butaca posto lugar stoel miejsce місце 座席"
    " 座席番号 مقعد المقعد firstseat seatfrom fromseat platzvon vonplatz from von",
    "last": "lastseat seatto toseat platzbis bisplatz to bis",
    "count": "seats platze plaetze sitzplatze sitze places sieges asientos posti stoelen numberofseats"
    " noofseats seatsperrow seatspertable count capacity anzahl anzahlplatze nombredeplaces 席数",
    "area": "category pricearea pricecategory pricezone kategorie preisbereich preisgruppe preiskategorie"
    " categorie categoria kategoria категорія 席種 الفئة",
    "x": "x posx positionx",
    "y": "y posy positiony",
}
SEAT_FIELDS: Final = tuple(_HEADINGS)
_FIELD_BY_HEADING: Final = {
    layout_key(word): field for field, words in _HEADINGS.items() for word in words.split()
}
"""The field of each heading. `layout_key` normalizes case and drops spaces and punctuation."""
_GENERIC_SUFFIX: Final = re.compile(r"(?:numbers?|num|nummer|numero|no|nr|label|name)$")
"""Matches a heading's generic ending, such as "number" in "Row number"."""
_ROW_WORD: Final = re.compile(r"(\w+) #?(.+)")
"""Splits "Row A" or "Table #3" into the word and the name."""
_SEAT_LABEL: Final = re.compile(r"(?P<row>[^\W\d]{1,2})[ ./-]?(?=\d)")
"""Matches the row's one or two letters in "A7" or "AB-12"."""
_SEAT_WORD: Final = re.compile(r"^(?:seats?|platz|place|si[eè]ge|n[or]\.?|#) ?", re.IGNORECASE)
"""Matches the prefix in "Seat 7", "No. 7" or "#7"."""
_RANGE_SIGN: Final = re.compile(r"(?<=\d) ?(?:-|to|bis|à|\.\.+|~) ?")
"""Matches the separator in "1-12", "1 to 12" or "1..12"."""
TOTAL: Final = re.compile(
    r"(?:(?:grand |sub-?)?tota[alesux]+|\w*summe|sum|\w*gesamt|razem|合計)\b", re.IGNORECASE
)
WHEELCHAIR: Final = re.compile(
    r"wheelchair(?: spaces?)?|rollstuhl(?:platz)?|fauteuil roulant|pmr", re.IGNORECASE
)


def fields_of(headings: list[str]) -> list[str]:
    """Return the field of each column, or "" if it is unrecognized.

    Only `section` may be assigned to several columns.
    """
    keys = [layout_key(heading) for heading in headings]
    stems = [_GENERIC_SUFFIX.sub("", key) for key in keys]
    fields = [
        _FIELD_BY_HEADING.get(stem) or _FIELD_BY_HEADING.get(stem.removeprefix("seat"), "") for stem in stems
    ]
    if "rang" in stems and fields.count("row") > 1:  # a row in French, but a tier in German
        fields[stems.index("rang")] = "section"
    # A bare "Number" could be a line number, so it means the seat only if no other column gives seats.
    if any(fields) and not {"seat", "count"} & set(fields):
        fields = [
            "seat" if _GENERIC_SUFFIX.match(key) else field for key, field in zip(keys, fields, strict=True)
        ]
    if "seat" in fields:
        fields = ["" if field == "count" else field for field in fields]
    return [
        field if field == "section" or field not in fields[:index] else ""
        for index, field in enumerate(fields)
    ]


def row_name(text: str) -> str:
    """Normalize a row label: `Row A` becomes `A`, and `Table 3` becomes `#3`."""
    match = _ROW_WORD.fullmatch(text)
    if match and (field := _FIELD_BY_HEADING.get(layout_key(match[1]))) in ("row", "table"):
        return table_name(match[2]) if field == "table" else match[2]
    return text


def table_name(name: str) -> str:
    return TABLE_MARK + name.removeprefix(TABLE_MARK)


def split_label(text: str, row: str = "") -> tuple[str, str]:
    """Split a cell such as `7`, `Seat 7`, `A7` or `A1 to A12` into the row name and the seat numbers.

    If the cell names a row other than `row`, it is not split, so that validation reports it.
    """
    text = _RANGE_SIGN.sub("-", _SEAT_WORD.sub("", text))
    label = _SEAT_LABEL.match(text)
    if label is None or row.casefold() not in ("", label["row"].casefold()):
        return row, text
    return row or label["row"], text[label.end() :].replace(f"-{label['row']}", "-")
