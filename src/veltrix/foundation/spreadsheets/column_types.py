"""The types of the columns in an exported workbook, which determine how the cells are formatted."""

from enum import StrEnum


class ColumnType(StrEnum):
    """The type of a column. A price is in minor units of the sheet's currency or, if it has none, of the
    currency in the row's `currency` column."""

    TEXT = "text"
    NUMBER = "number"
    TIME = "time"
    DAY = "day"
    PRICE = "price"
