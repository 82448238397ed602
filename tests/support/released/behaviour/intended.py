"""What this version does differently from the last release, on purpose. Empty the list after a release."""

from tests.support.released.stored import NEW_IN_TEMPLATES, Corrected

INTENDED = [
    NEW_IN_TEMPLATES,
    Corrected(
        "A restore exits with 0 whenever the services can start.",
        "commands: veltrix restore --from backup .*",
        "exit_code",
        before=1,
        today=0,
    ),
    Corrected(
        "The limit on mails to strangers refuses no order.",
        "one address: POST .*/registrations #(8|9|10)",
        "status",
        before=409,
        today=201,
    ),
    Corrected(
        "An erasure may name a registration instead, so a body with other faults is not told to add `email`.",
        "operations: POST .*/erasures.*",
        r"body\.errors\[\]",
        before=lambda error: error["field"] == "/email",
        today=None,
    ),
    Corrected(
        "An erasure withdraws the person's application, because nobody could use its seats.",
        "seed 9: POST .*/erasures #1",
        r"webhooks\[\]",
        before=None,
        today=lambda webhook: webhook["name"].startswith("veltrix.registration.cancelled."),
    ),
    Corrected("So the application is listed as cancelled.", "seed 9: GET .*", r".*status", today="cancelled"),
    Corrected(
        "So its version and the counts change.",
        "seed 9: GET /v1/events/evt_1/(registrations|summary) #1",
        r".*\.(version|changed_at|registrations(\.applied|\.cancelled)?)",
    ),
    Corrected(
        "Rules 12 decide unless the operator pins 11.", field=r".*\.rules_version", before=11, today=12
    ),
]
"""`path` matches the story and the request, such as `seed 1: POST /v1/events/evt_1/cancel #1`. An entry that
explains nothing fails. What clients can notice also belongs in docs/operators/updating.md."""
