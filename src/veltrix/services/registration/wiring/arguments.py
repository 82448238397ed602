"""Loaders that inject the event or registration in a request's path into handler arguments, by type."""

from __future__ import annotations

from functools import partial

from veltrix.domain.events.event import Event
from veltrix.features.events.operations import load_own_event
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Loader


def argument_loaders(event_cache: EventCache, registrations: RegistrationOperations) -> dict[type, Loader]:
    async def load_event(request: HttpRequest) -> Event:
        return (await load_own_event(event_cache, request)).event

    return {
        Event: load_event,
        CachedEvent: partial(load_own_event, event_cache),
        RegistrationAccess: registrations.resolve,
    }
