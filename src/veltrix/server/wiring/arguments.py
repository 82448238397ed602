"""Loaders that inject the event or registration in a request's path into handler arguments, by type."""

from __future__ import annotations

from functools import partial

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.domain.events.event import Event
from veltrix.events.operations import load_own_event
from veltrix.registrations.access import RegistrationAccess
from veltrix.registrations.actions import RegistrationOperations
from veltrix.web.requests import HttpRequest
from veltrix.web.signatures import Loader


def argument_loaders(event_cache: EventCache, registrations: RegistrationOperations) -> dict[type, Loader]:
    async def load_event(request: HttpRequest) -> Event:
        return (await load_own_event(event_cache, request)).event

    return {
        Event: load_event,
        CachedEvent: partial(load_own_event, event_cache),
        RegistrationAccess: registrations.resolve,
    }
