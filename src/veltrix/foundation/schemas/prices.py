"""The API bodies of a ticket type's price, its tax parts, and the terms of a pass (a ticket for several
visits).
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.schemas.access_codes import Key
from veltrix.foundation.schemas.payment_methods import TextOrString, TextOut


class PriceIn(msgspec.Struct, forbid_unknown_fields=True):
    """A price in minor units of an ISO 4217 currency."""

    amount_minor: Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)] = 0
    currency: Annotated[str, Meta(max_length=3)] = "EUR"


class TaxPartIn(msgspec.Struct, forbid_unknown_fields=True):
    """A part of the price with a different tax rate, such as the food at a dinner."""

    title: TextOrString
    amount_minor: Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)]
    tax_percent: Annotated[float, Meta(ge=0, le=100)] = 0.0


@published_as("CardBody")
class PassTermsBody(msgspec.Struct, forbid_unknown_fields=True):
    """Makes a ticket a pass for `visits` to occurrences of the event's series, valid for `months` after the
    purchase. Each visit takes a ticket of the category `ticket`."""

    visits: Annotated[int, Meta(ge=1, le=limits.PASS_VISITS_MAX)]
    months: Annotated[int, Meta(ge=1, le=limits.PASS_MONTHS_MAX)]
    visit_ticket_type: Key = msgspec.field(name="ticket")


class TaxPartOut(msgspec.Struct):
    """A part of the price with a different tax rate."""

    title: TextOut
    amount_minor: int
    tax_percent: float
