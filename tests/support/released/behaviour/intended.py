"""The intended API differences from the last release, which the release comparison (`comparison.py`) accepts.

Empty the list after a release.
"""

from tests.support.released.stored import NEW_IN_TEMPLATES, ExpectedChange

INTENDED = [
    ExpectedChange(
        "Rules 15 decide unless the operator pins 14.", field=r".*\.rules_version", before=14, today=15
    ),
    NEW_IN_TEMPLATES,
    ExpectedChange(
        "The API's description explains more cases.",
        r"manual basics: GET /openapi-core\.json #1",
        r".*\.description",
        today=lambda text: isinstance(text, str),
    ),
    ExpectedChange(
        "A ticket's code has its own row, so that it does not wrap on a phone.",
        r"manual templates: POST /v1/templates/reminder/en/preview #1",
        r"body\.html",
    ),
]
"""The accepted differences.

`path` matches the scenario and request, such as `seed 1: POST /v1/events/evt_1/cancel #1`. An entry that
matches nothing fails the test. Changes that clients can notice must also be listed in
docs/operators/updating.md.
"""
