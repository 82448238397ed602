"""The flow of an organizer and a guest, through the client that openapi-python-client generates."""

import sys
from datetime import datetime
from io import BytesIO
from uuid import uuid4

from generated import AuthenticatedClient, Client
from generated.api.events import change_event, create_event, open_event
from generated.api.organizing import import_registrations, list_registrations
from generated.api.registrations import cancel_registration, register
from generated.models import (
    CategoryIn,
    Contact,
    EventIn,
    EventOutStatus,
    EventPatch,
    PoolIn,
    RegisterBody,
    RegistrationOutStatus,
    SeatIn,
    WaitlistIn,
)
from generated.types import File

url, key = sys.argv[1:]
organizer, public = AuthenticatedClient(url, key), Client(url)

event = create_event.sync(
    client=organizer,
    body=EventIn(
        slug="openapi-python-client",
        title="Evening",
        time_zone="Europe/Berlin",
        starts_at="2031-10-04T19:00",
        ends_at="2031-10-04T22:00",
        pools=[PoolIn("room", 10)],
        categories=[CategoryIn("regular")],
        waitlist=WaitlistIn(5),
    ),
)
assert isinstance(event.created_at, datetime)
changed = change_event.sync(event.id, client=organizer, body=EventPatch(venue="Town Hall", waitlist=None))
assert (changed.venue.values["en"], changed.waitlist) == ("Town Hall", None)
assert open_event.sync(event.id, client=organizer).status is EventOutStatus.OPEN

made = register.sync(
    event.id,
    client=public,
    body=RegisterBody(Contact("Ada Lovelace", "ada@example.org"), [SeatIn("regular")]),
    idempotency_key=str(uuid4()),
)
assert made.registration.status is RegistrationOutStatus.CONFIRMED
page = list_registrations.sync(event.id, client=organizer)
assert [each.id for each in page.items] == [made.registration.id]
gone = cancel_registration.sync(made.link, client=public)
assert gone.registration.status is RegistrationOutStatus.CANCELLED

rows = File(BytesIO(b"name,email,categories\nGrace Hopper,grace@example.org,regular\n"))
report = import_registrations.sync_detailed(event.id, client=organizer, body=rows)
assert b'"accepted":1' in report.content, report.content
