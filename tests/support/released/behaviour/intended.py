"""The intended API differences from the last release, which the release comparison (`comparison.py`) accepts.

Empty the list after a release.
"""

from tests.support.released.stored import NEW_IN_TEMPLATES, ExpectedChange

_OWING_SEEDS = r"seed (5|6|12|14|15|23): GET /v1/journal/totals #1"
"""The totals of the random stories that end with paid tickets of a cancelled event."""

INTENDED = [
    NEW_IN_TEMPLATES,
    ExpectedChange(
        "Rules 16 decide unless the operator pins 15.", field=r".*\.rules_version", before=15, today=16
    ),
    ExpectedChange(
        "The API's description explains more cases.",
        r"manual basics: GET /openapi-core\.json #1",
        r".*\.description",
        today=lambda text: isinstance(text, str),
    ),
    ExpectedChange(
        "The title of `forbidden` also suits a member's role, which is no API key.",
        r"manual basics: GET /openapi-core\.json #1",
        r".*\.examples\.forbidden\.value\.title",
        "The API key lacks permission",
        "A permission is missing",
    ),
    *(
        ExpectedChange(
            "The journal's totals omitted what a cancelled event owes.",
            r"cancelled event: GET /v1/journal/totals #1",
            *change,
        )
        for change in (
            (r"body\.items\[\]\.refund_minor", 0, 4000),
            (r"body\.items\[\]\.events\[\]", None, lambda event: event["refund_minor"] == 4000),
        )
    ),
    ExpectedChange(
        "A cancelled event owes the price of its paid tickets, in addition to earlier refunds.",
        _OWING_SEEDS,
        r".*\.refund_minor",
        lambda amount: amount in (0, 2500, 4000, 27000),
        lambda amount: amount in (7000, 8000, 9500, 12000, 14500, 39000),
    ),
    ExpectedChange(
        "The totals list a cancelled event that owes nothing else.",
        _OWING_SEEDS,
        r"body\.items\[\]\.events\[\]",
        None,
        lambda event: event["refund_minor"] in (7000, 8000, 9500),
    ),
]
"""The accepted differences.

`path` matches the scenario and request, such as `seed 1: POST /v1/events/evt_1/cancel #1`. An entry that
matches nothing fails the test. Changes that clients can notice must also be listed in
docs/operators/new.md.
"""
