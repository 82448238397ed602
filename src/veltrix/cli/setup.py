"""`veltrix setup`: turns this machine into a server."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from typing import TYPE_CHECKING, Annotated, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.console.common.sessions import SignIns

_HOST_NAME: Final = re.compile(r"([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)+[a-z][a-z0-9-]+")


def setup(
    domain: Annotated[str, typer.Argument(help="Host name that points to this machine.")],
    email: Annotated[str, typer.Argument(help="Your address, which gets the alerts.")],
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

    Shows its plan first, and keeps your files and settings. Run it again to add mail or the replica. Ends
    with the checks and the sign-in link. Exit code 1 if `veltrix doctor` fails.
    """
    from veltrix.cli.common.file_ownership import transfer_ownership
    from veltrix.cli.vault import save_key
    from veltrix.config.model import SYSTEM_FILE
    from veltrix.ops.server_setup.plan import PROGRAM, plan, require_supported_machine
    from veltrix.ops.server_setup.settings import plan_settings

    named_settings = {"smtp.host": smtp_host, "smtp.username": smtp_user, "replica.url": replica}
    options = {key: value for key, value in named_settings.items() if value} | dict(
        map(_parse_setting, more or ())
    )
    _check_arguments(domain.lower(), email)
    require_supported_machine()
    settings = plan_settings(SYSTEM_FILE, domain.lower(), email, options)

    def show_key() -> None:
        save_key(SYSTEM_FILE, verify=not yes)
        # Files that root has just created must belong to the owner of the data directory.
        transfer_ownership(settings.config.data.directory)

    steps = list(plan(settings, _ask_password, show_key))
    typer.echo("\n  - ".join(["The plan:", *(step.description for step in steps)]))
    if not yes:
        typer.confirm("Continue?", abort=True)
    os.umask(0o022)  # the service must be able to enter new directories
    os.environ["DEBIAN_FRONTEND"] = "noninteractive"
    for step in steps:
        typer.secho(step.description, bold=True)
        if step.action:
            step.action()
    # Both commands run and print their findings, but only `doctor` determines the exit code.
    *_, doctor_code = (
        subprocess.call([PROGRAM, *check, "--config", SYSTEM_FILE])  # noqa: S603 - our own arguments
        for check in (("config", "check", "--production"), ("doctor",))
    )
    _print_sign_in(settings.config)
    raise typer.Exit(ExitCode.NEGATIVE if doctor_code else ExitCode.OK)


def _check_arguments(domain: str, email: str) -> None:
    from veltrix.formatting.email_addresses import mailable_email

    if not _HOST_NAME.fullmatch(domain):
        raise typer.BadParameter("write a host name in ASCII, like tickets.example.org", param_hint="DOMAIN")
    if not mailable_email(email):
        raise typer.BadParameter("write an address like you@example.org", param_hint="EMAIL")


def _parse_setting(text: str) -> tuple[str, str]:
    from veltrix.config.model import SETTINGS

    key, _, value = text.partition("=")
    if key not in SETTINGS or not value:
        problem = f"{key} is no setting, or has no value; write it like smtp.port=465"
        raise typer.BadParameter(problem, param_hint="--set")
    return key, value


def _ask_password(section: str) -> str:
    return str(typer.prompt(f"{section}.password", hide_input=sys.stdin.isatty()))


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
