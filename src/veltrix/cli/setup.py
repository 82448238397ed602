"""`veltrix setup`: turns this machine into a server, changes its settings, and completes an update."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time
from typing import TYPE_CHECKING, Annotated, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.ops.setup.server.steps import Step
    from veltrix.pages.console.common.sessions import SignIns

_SETUP_CERTIFICATE_WAIT_S: Final = 60
_SETUP_PROBE_PAUSE_S: Final = 3.0

_HOST_NAME: Final = re.compile(r"([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)+[a-z][a-z0-9-]+")


def setup(
    domain: Annotated[str, typer.Argument(help="Host name that points to this machine.")] = "",
    email: Annotated[str, typer.Argument(help="Your address, which gets the alerts.")] = "",
    smtp_host: Annotated[str, typer.Option(metavar="HOST", help="Mail server.")] = "",
    smtp_user: Annotated[str, typer.Option(metavar="NAME", help="Its user; the password is asked for.")] = "",
    replica: Annotated[str, typer.Option(metavar="URL", help="Destination of the continuous backup.")] = "",
    more: Annotated[
        list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="Another setting; can be repeated.")
    ] = None,
    yes: Annotated[
        bool, typer.Option("--yes", help="Confirm neither the plan nor the saved master key.")
    ] = False,
) -> None:
    """Turn this Debian or Ubuntu machine into a server, with HTTPS, backups and alerts.

    Run it again to change settings, or after installing a new version; DOMAIN and EMAIL are then optional.
    Behind your own proxy, set http.public_url instead of giving them, so that Caddy is not installed.
    Shows its plan first, and keeps your files and all other settings. Ends with the checks and the sign-in
    link. Exit code 1 if a check fails, or the public address cannot be opened.
    """
    from veltrix.cli.common.file_ownership import transfer_ownership
    from veltrix.cli.vault import save_key
    from veltrix.config.model import SYSTEM_FILE
    from veltrix.ops.setup.server.plan import plan, require_supported_machine
    from veltrix.ops.setup.server.settings import plan_settings

    named_settings = {"smtp.host": smtp_host, "smtp.username": smtp_user, "replica.url": replica}
    options = {key: value for key, value in named_settings.items() if value}
    options.update(_parse_setting(text) for text in more or ())
    are_required = not os.path.lexists(SYSTEM_FILE) and "http.public_url" not in options
    _check_arguments(domain.lower(), email, are_required=are_required)
    require_supported_machine()
    settings = plan_settings(SYSTEM_FILE, domain.lower(), email, options, unattended=yes)

    def show_key() -> None:
        save_key(SYSTEM_FILE, verify=not yes)
        # Files that root has just created must belong to the owner of the data directory.
        transfer_ownership(settings.config.data.directory)

    steps = list(plan(settings, _ask_password, show_key, has_domain=bool(domain)))
    typer.echo("\n  - ".join(["The plan:", *(step.description for step in steps)]))
    if not yes:
        typer.confirm("Continue?", abort=True)
    passed = _apply_and_check(steps, settings.config)
    _print_sign_in(settings.config)
    raise typer.Exit(ExitCode.OK if passed else ExitCode.NEGATIVE)


def _apply_and_check(steps: list[Step], config: Config) -> bool:
    """Run the setup steps, and return whether the server then passes its checks."""
    from veltrix.app.data_directory import DataDirectory
    from veltrix.ops.setup.server.update import needs_update, rollback_instructions

    data = DataDirectory.of(config)
    is_update = needs_update(data)
    os.umask(0o022)  # the service must be able to enter new directories
    os.environ["DEBIAN_FRONTEND"] = "noninteractive"
    try:
        for step in steps:
            typer.secho(step.description, bold=True)
            step.action()
        _passes("config", "check", "--production")  # its findings do not determine the exit code
        fault = _wait_for_public_address(config)
        is_healthy = _passes("doctor")
        is_intact = not is_update or _passes("audit")
    finally:
        if is_update and not needs_update(data):  # the new version has begun to convert the data
            typer.echo(f"\n{rollback_instructions(data)}", nl=False)
    if fault:
        typer.secho(f"\n{config.http.url()} cannot be opened from here: {fault}", fg="red", bold=True)
        typer.echo("The link below may not work. Read `journalctl -u caddy`, and run veltrix setup again.")
    return is_intact and is_healthy and not fault


def _passes(*command: str) -> bool:
    """Run a `veltrix` subcommand with the system's configuration, and return whether it succeeded."""
    from veltrix.config.model import SYSTEM_FILE
    from veltrix.ops.setup.server.plan import PROGRAM

    return subprocess.call([PROGRAM, *command, "--config", SYSTEM_FILE]) == 0  # noqa: S603 - our own arguments


def _wait_for_public_address(config: Config) -> str:
    """Give the proxy time to obtain its certificate. Return why the address cannot be opened, or ""."""
    import asyncio

    from veltrix.app.problems.public_address import probe_public_address, public_address_checks

    if not public_address_checks(config):
        return ""
    typer.secho(f"Wait up to {_SETUP_CERTIFICATE_WAIT_S} s for {config.http.url()}", bold=True)
    deadline_s = time.monotonic() + _SETUP_CERTIFICATE_WAIT_S
    while (fault := asyncio.run(probe_public_address(config))) and time.monotonic() < deadline_s:
        time.sleep(_SETUP_PROBE_PAUSE_S)
    return fault


def _check_arguments(domain: str, email: str, *, are_required: bool) -> None:
    from veltrix.formats.formatting.email_addresses import mailable_email

    if (domain or are_required) and not _HOST_NAME.fullmatch(domain):
        raise typer.BadParameter("write a host name in ASCII, like tickets.example.org", param_hint="DOMAIN")
    if (email or are_required) and not mailable_email(email):
        raise typer.BadParameter("write an address like you@example.org", param_hint="EMAIL")


def _parse_setting(text: str) -> tuple[str, str]:
    from veltrix.config.model import SETTINGS

    key, _, value = text.partition("=")
    if key not in SETTINGS or not value:
        problem = f"{key} is no setting, or has no value; write it like smtp.port=465"
        raise typer.BadParameter(problem, param_hint="--set")
    return key, value


def _ask_password(section: str, is_stored: bool) -> str:
    if not is_stored:
        return str(typer.prompt(f"{section}.password", hide_input=sys.stdin.isatty()))
    if not sys.stdin.isatty():  # a script that sends no password keeps the stored one
        return sys.stdin.readline().rstrip("\r\n")
    return str(typer.prompt(f"{section}.password (Enter keeps it)", "", hide_input=True, show_default=False))


def _print_sign_in(config: Config) -> None:
    from veltrix.cli.members import with_sign_ins

    async def sign_in_message(sign_ins: SignIns) -> str:
        console_url = f"{config.http.url()}/console"
        if await sign_ins.members.has_any():
            return f"Sign in at {console_url}"
        # No member exists yet, so the link is not tied to an e-mail address.
        link = f"{console_url}/sign-in/{await sign_ins.create_link('')}"
        return f"Open this link to sign in. It works once, for 15 minutes:\n\n  {link}"

    typer.echo(f"\n{with_sign_ins(config, sign_in_message)}")
