"""The intended API differences from the last release, which the release comparison (`comparison.py`) accepts.

Empty the list after a release.
"""

import re

from tests.support.released.removed import REMOVED_OPERATIONS
from tests.support.released.stored import ExpectedChange

_REMOVED_ADDRESSES = "|".join(
    removed.method + " " + re.sub(r"\{\w+\}", r"\\w+", removed.path) for removed in REMOVED_OPERATIONS
)
_REMOVED_PROBE = rf"operations: ({_REMOVED_ADDRESSES})[? ].*"
_DESCRIPTION = r"manual basics: GET /openapi-core\.json #1"
_UNAVAILABLE = (
    r"body\.paths\./v1/(events/\{event\}(/(categories|access-codes|questions|registrations|check-ins).*)?"
    r"|registrations/\{ref\}|endpoints.*)\.(post|patch|delete)\.responses\.503"
)
_NEEDS_NO_NEWER_RULES = "Rules 16 are the oldest, so these operations no longer list `upgrade_in_progress`."

INTENDED = [
    ExpectedChange(
        "Rules 17 decide unless the operator pins 16.", field=r".*\.rules_version", before=16, today=17
    ),
    ExpectedChange("The deprecated operations are removed.", _REMOVED_PROBE, "status", today=404),
    ExpectedChange(
        "`importPayments` is removed, but its address still supports GET.",
        r"operations: POST /v1/events/\w+/payments[? ].*",
        "status",
        today=405,
    ),
    ExpectedChange(
        "A removed operation's 404 is about the address, not about the event or the file.",
        _REMOVED_PROBE,
        r"body\.type",
        today="urn:veltrix:problem:not_found",
    ),
    ExpectedChange(
        _NEEDS_NO_NEWER_RULES,
        _DESCRIPTION,
        rf"{_UNAVAILABLE}\.description",
        deleted="\n- `upgrade_in_progress`: An upgrade is in progress",
    ),
    ExpectedChange(
        _NEEDS_NO_NEWER_RULES,
        _DESCRIPTION,
        rf"{_UNAVAILABLE}\.content\.application/problem\+json\.examples\.upgrade_in_progress",
        today=None,
    ),
    ExpectedChange(
        "Uploads take the parameter `encoding`, and so refuse unknown ones.",
        r"operations: (GET|POST) /v1/(bank-statements|events/\w+)/uploads(/\w+)?\?unknown=1 .*",
        "status",
        today=400,
    ),
    ExpectedChange(
        "Descriptions no longer name earlier releases.",
        _DESCRIPTION,
        r"body\.components\.schemas\.(AccessCodeOut|ConsentOut\.properties\.text|PaymentMode)\.description",
        before=lambda text: re.search(r"release|1\.3\.0", text),
        today=bool,
    ),
]
"""The accepted differences.

`path` matches the scenario and request, such as `seed 1: POST /v1/events/evt_1/cancel #1`. An entry that
matches nothing fails the test. Changes that clients can notice must also be listed in
docs/operators/new.md.
"""
