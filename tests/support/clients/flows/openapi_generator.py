"""The same flow, through the Python client that openapi-generator makes."""

import sys
from datetime import datetime
from uuid import uuid4

import generated
from generated import models

url, key = sys.argv[1:]
organizer = generated.ApiClient(generated.Configuration(host=url, access_token=key))
public = generated.ApiClient(generated.Configuration(host=url))
events, guests = generated.EventsApi(organizer), generated.RegistrationsApi(public)

event = events.create_event(
    models.EventIn(
        slug="openapi-generator",
        title=models.EventInTitle("Evening"),
        time_zone="Europe/Berlin",
        starts_at="2031-10-04T19:00",
        ends_at="2031-10-04T22:00",
        pools=[models.PoolIn(key="room", capacity=10)],
        categories=[models.CategoryIn(key="regular")],
    )
)
assert isinstance(event.created_at, datetime)
changed = events.change_event(event.id, models.EventPatch(seats_per_registration=3))
assert changed.seats_per_registration == 3
assert events.open_event(event.id).status == "open"

body = models.RegisterBody(
    contact=models.Contact(name="Ada Lovelace", email="ada@example.org"),
    seats=[models.SeatIn(category="regular")],
)
made = guests.register(event.id, body, idempotency_key=str(uuid4()))
assert made.registration.status == "confirmed"
page = generated.OrganizingApi(organizer).list_registrations(event.id)
assert [each.id for each in page.items] == [made.registration.id]
assert guests.cancel_registration(made.link).registration.status == "cancelled"
