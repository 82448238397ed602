"""The intended API differences from the last release, which the release comparison (`comparison.py`) accepts.

Empty the list after a release.
"""

from tests.support.released.stored import ExpectedChange

_DESCRIPTION = r".*GET /openapi(-core)?\.json.*"
INTENDED = [
    ExpectedChange(
        "Rules 14 decide unless the operator pins 13.", field=r".*\.rules_version", before=13, today=14
    ),
    ExpectedChange(
        "An unchanged registration keeps its version, and nobody is notified.",
        r"same name: PATCH .*",
        r"body\.registration\.(version|changed_at)|(mails|webhooks)\[\]",
    ),
    ExpectedChange(
        "The description lists the refusal of a postponed event.",
        field=r".*\.responses\.409\.description",
        today=lambda text: "`event_postponed`" in text,
    ),
    *(
        ExpectedChange(why, _DESCRIPTION, f".*{field}")
        for why, field in (
            ("The list of changes has notes.", r"/v1/changes\.get\.description"),
            ("A discount has a fourth field.", r"Discount(In|Out)\.description"),
            ("Slots can have pauses.", r"SlotRow(In|Out)\.(properties\.count\.)?description"),
            ("A partial refund spares donations.", r"ReturnBody\.properties\.percent\.description"),
        )
    ),
    ExpectedChange(
        "Two filters accept more values.",
        _DESCRIPTION,
        r".*/registrations\.get\.parameters\[\]\.description",
        today=lambda text: "comma-separated categories" in text or "`mixed_money`" in text,
    ),
    ExpectedChange(
        "There are new filters, and new fields in responses.",
        _DESCRIPTION,
        r".*(schema\.enum|Out\.required)\[\]",
        None,
        lambda name: name in ("mixed_money", "withheld_invoice", "separate_invoices", "valid"),
    ),
]
"""The accepted differences.

`path` matches the scenario and request, such as `seed 1: POST /v1/events/evt_1/cancel #1`. An entry that
matches nothing fails the test. Changes that clients can notice must also be listed in
docs/operators/updating.md.
"""
