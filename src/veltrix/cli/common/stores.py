"""Runs API operations directly on the databases, for commands that need no running server.

`NotificationPorts` gives access to webhook endpoints, mail templates and suppressed addresses (stored in
`outreach.db`), and to deliveries. API errors (`Problem`) are converted to command-line errors (`Failure`).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final, TypeVar

from veltrix.cli.common.exit_codes import ExitCode

if TYPE_CHECKING:
    from veltrix.cli.common.failures import Failure
    from veltrix.config import Config
    from veltrix.foundation.web.problems import Problem
    from veltrix.ports.registration import NotificationPorts

T = TypeVar("T")
CLI_AUTHOR: Final = "command line"
"""Recorded as the author of admin actions."""


def with_notification_ports(config: Config, operation: Callable[[NotificationPorts], Awaitable[T]]) -> T:
    """Call `operation` with the notification ports. An API `Problem` is raised as a `Failure`."""
    import asyncio

    from veltrix.app.notification_ports import open_notification_ports
    from veltrix.foundation.web.problems import Problem

    async def main() -> T:
        async with open_notification_ports(config) as ports:
            try:
                return await operation(ports)
            except Problem as problem:
                raise problem_to_failure(problem) from None

    return asyncio.run(main())


def problem_to_failure(problem: Problem) -> Failure:
    """Convert a problem of the API to an error of the command line."""
    from veltrix.cli.common.failures import Failure

    body = problem.body("en", "")
    if not body.errors:
        return Failure(f"{body.title}: {body.detail}", "", ExitCode.NEGATIVE)
    messages = [
        f"{error.field.strip('/') or 'the selection'} {error.fault}; {error.remedy}" for error in body.errors
    ]
    return Failure("; ".join(messages), "", ExitCode.USAGE)


def store_exists(config: Config, file: str = "outreach.db") -> bool:
    """Return whether a store exists, without creating it. Raises for partly restored or moved data."""
    from veltrix.app.data_directory import DataDirectory

    if config.clustered:
        return True
    DataDirectory.of(config).refuse_unusable()
    return (config.data.directory / file).exists()


def request_body(body_type: type[Any], values: dict[str, Any]) -> Any:
    """Validate option values by converting them to a request body type of the API."""

    from veltrix.foundation.web.requests import convert_body

    return convert_body(values, body_type)
