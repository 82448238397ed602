"""The twins, and the differences that each may have."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from tests.support.released.stored import ExpectedChange
from tests.support.twins import added_date, dates, donation, own_content
from tests.support.twins.comparison import MISSING
from tests.support.twins.installation import Installation
from tests.support.twins.restart import Restarting


@dataclass(frozen=True)
class Twin:
    """Two installations that differ in one respect.

    `seeds` are the stories of the tests, the cheapest first. Each row of `may_differ` must be needed by one
    of them. A row's `path` matches an output's label, and its `field` a field or a heading of a page.
    """

    second: type[Installation]
    seeds: tuple[int, ...]
    may_differ: tuple[ExpectedChange, ...] = ()
    first: type[Installation] = Installation
    mask: Callable[[str], str] = str
    """Removes from each text the one value in which the installations were set up to differ."""


TWINS = {
    "donation": Twin(
        donation.WithDonations,
        (
            81005,
            403008,
            81002,
            81003,
            152201,
            152207,
            403018,
            81014,
            81013,
            840880276,
            840880281,
            819013296,
            639879304,
            854270465,
            527089014,
        ),
        donation.MAY_DIFFER,
        donation.WithoutDonations,
    ),
    "restart": Twin(
        Restarting,
        seeds=(5045, 720004, 720008, 720011, 740122, 332776776, 271082005),
        may_differ=(
            ExpectedChange(
                "A worker repeats an interrupted command, and a person's export lists all that is stored.",
                field=r"body\.events\[\]\.decisions\[\]",
                before=MISSING,
                today=lambda decision: decision["outcome"] == "duplicate",
            ),
        ),
    ),
    "abandoned-date": Twin(
        dates.PassedOldDate,
        (2041, 2025, 2007, 2013),
        dates.ABANDONED_DATE_MAY_DIFFER,
        dates.DistantOldDate,
        dates.without_cycle,
    ),
    "added-date": Twin(
        added_date.AddedAfterBreak,
        (2041, 2007, 2013),
        added_date.MAY_DIFFER,
        added_date.AddedBeforeBreak,
        added_date.without_versions,
    ),
    "own-content": Twin(
        own_content.WithOwnContent,
        (2041, 2042, 2043, 840880280, 840880279, 808065388, 489852888, 840880278),
        own_content.MAY_DIFFER,
        own_content.LikeItsSeries,
        own_content.without_own_content,
    ),
    "moved": Twin(dates.Moved, (2030, 2004, 2007, 2041, 2013), dates.MOVED_MAY_DIFFER, dates.NeverMoved),
}
