"""The life cycle state of the registration service."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True)
class ServiceState:
    """Life cycle flags, which only `RegistrationService` changes."""

    started: bool = False
    stopping: bool = False
    failed_tasks: tuple[str, ...] = ()
    """The names of the background tasks that an error has ended."""
