"""Creates a public link with `ref`, so that its sales are counted under a source, for the share dialogs."""

from __future__ import annotations

from typing import NamedTuple

from veltrix.domain.orders.referrals import clean_referral
from veltrix.foundation.web.referral_links import REFERRAL_FIELD, referral_query
from veltrix.pages.console.common.pages import Visitor


class SourceLink(NamedTuple):
    typed: str
    """The name of the source, as the member entered it."""
    url: str
    """The link, or "" if no usable name was entered."""
    query: str
    """What to append to the query of a QR code's address, so that the code holds the link."""


def source_link(visitor: Visitor, url: str) -> SourceLink:
    """Add the source that the request's query names to a public URL, which has no query."""
    typed = visitor.query.get(REFERRAL_FIELD, "")
    referral = clean_referral(typed)
    link = url + referral_query(referral, "?") if referral else ""
    return SourceLink(typed, link, referral_query(referral))
