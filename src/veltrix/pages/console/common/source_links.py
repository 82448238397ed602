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


def source_link(visitor: Visitor, url: str) -> SourceLink:
    """Add the source that the request's query names to a public URL, which has no query."""
    typed = visitor.query.get(REFERRAL_FIELD, "")
    referral = clean_referral(typed)
    return SourceLink(typed, url + referral_query(referral, "?") if referral else "")
