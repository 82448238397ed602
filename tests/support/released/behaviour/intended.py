"""The intended API differences from the last release, which the release comparison (`comparison.py`) accepts.

Empty the list after a release.
"""

from tests.support.released.stored import ExpectedChange

INTENDED = [
    ExpectedChange(
        "Rules 17 decide unless the operator pins 16.", field=r".*\.rules_version", before=16, today=17
    ),
]
"""The accepted differences.

`path` matches the scenario and request, such as `seed 1: POST /v1/events/evt_1/cancel #1`. An entry that
matches nothing fails the test. Changes that clients can notice must also be listed in
docs/operators/new.md.
"""
