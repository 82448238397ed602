"""What the law types into a field: plausible values, wrong ones, and the longest that fits."""

from __future__ import annotations

from datetime import datetime, timedelta

from tests.support.form_law.pages import Field
from tests.support.form_law.table import EXAMPLES, lookup

_TIME_FORMATS = {"date": "%Y-%m-%d", "datetime-local": "%Y-%m-%dT%H:%M", "time": "%H:%M"}
_BY_KIND = {
    "email": "law@example.org",
    "url": "https://hooks.example.org/law",
    "color": "#123456",
    "date": "2031-05-20",
    "datetime-local": "2031-05-20T10:00",
    "time": "10:30",
    "textarea": "First line\nSecond line",
}
_CHOICES_MAX = 4


def other_values(form_name: str, field: Field) -> list[str]:
    """Return plausible values other than the current one."""
    if example := lookup(EXAMPLES, f"{form_name}: {field.name}"):
        return [example]
    if field.choices:
        return [choice for choice in field.choices if choice != field.value][:_CHOICES_MAX]
    if field.value and (layout := _TIME_FORMATS.get(field.kind)):
        step = timedelta(days=1) if field.kind == "date" else timedelta(minutes=15)
        return [(datetime.strptime(field.value, layout) + step).strftime(layout)]  # noqa: DTZ007 - local time
    if field.is_numeric:
        return [str(int(field.value) - 1) if field.value.isdigit() and int(field.value) > 2 else "3"]
    if field.value and field.kind in ("text", "textarea"):
        return [f"{field.value}x"]
    return [_BY_KIND.get(field.kind, "sample")]


def doubtful_values(field: Field) -> list[str]:
    """Return values that a browser submits, and that the product may well refuse."""
    if field.choices or field.kind in ("color", "time"):
        return []
    values = [""] if field.value and "required" not in field.attributes else []
    if field.kind in _TIME_FORMATS:
        return [*values, _BY_KIND[field.kind].replace("2031", "1931")]
    if field.kind == "number":
        return [*values, field.attributes.get("max", "9000")]
    if field.is_numeric:
        return [*values, "abc", "900"]
    if field.kind == "text":
        values.append("Зал")  # has no slug
    if "maxlength" in field.attributes:
        return values
    return [*values, text_of_length(field, 21_000 if field.kind == "textarea" else 2_100)]


def text_of_length(field: Field, length: int) -> str:
    """Browsers count a line break as one character, and send two."""
    if field.kind == "email":
        return "@example.org".rjust(length, "x")
    if field.kind == "url" or field.attributes.get("inputmode") == "url":
        return _BY_KIND["url"].ljust(length, "x")
    if field.kind == "textarea":
        return f"{field.value}One\n\nTwo\nThree".ljust(length, "ü")[:length]
    return "x" * length
