"""The intended API differences from the last release, which the release comparison (`comparison.py`) accepts.

Empty the list after a release.
"""

from tests.support.released.stored import ExpectedChange

INTENDED = [
    ExpectedChange(
        "Rules 14 decide unless the operator pins 13.", field=r".*\.rules_version", before=13, today=14
    ),
    ExpectedChange(
        "The description lists the refusal of a postponed event.",
        field=r".*\.responses\.409\.description",
        today=lambda text: "`event_postponed`" in text,
    ),
]
"""The accepted differences.

`path` matches the scenario and request, such as `seed 1: POST /v1/events/evt_1/cancel #1`. An entry that
matches nothing fails the test. Changes that clients can notice must also be listed in
docs/operators/updating.md.
"""
