"""`veltrix member`: manages members, the people who may sign in to an organizer's web console."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any, TypeVar

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import (
    ConfigFile,
    DataDirectory,
    Json,
    load_config,
    platform_config,
    platform_urls,
)
from veltrix.cli.common.organizers import check_organizer, refuse_alias
from veltrix.cli.common.output import console, print_json, print_line
from veltrix.cli.common.suspensions import suspended_ids
from veltrix.ports.members import Role

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.pages.console.common.sessions import SignIns

T = TypeVar("T")

app = typer.Typer(help="Manage who may use the console.", no_args_is_help=True)
Organizer = Annotated[str, typer.Option(metavar="NAME", help="Organizer that the member belongs to.")]


@app.command("invite")
def invite(
    organizer: Organizer,
    role: Annotated[Role | None, typer.Option(help="What the member may do (new members: owner).")] = None,
    name: Annotated[str, typer.Option(metavar="TEXT", help="Name that the team sees.")] = "",
    email: Annotated[str, typer.Option(metavar="ADDRESS", help="E-mail address.")] = "",
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Add a member and print a link that signs them in. It works once, for 15 minutes.

    A member with this address gets another link. Their role changes only with `--role`, and a suspension
    after a restore ends.
    """
    check_organizer(organizer)
    config = platform_config(file, data)
    refuse_alias(config, organizer)
    from veltrix.formats.formatting.email_addresses import InvalidAddress, accepted_email
    from veltrix.foundation.records.suspensions import Suspensions
    from veltrix.ops.stores import documents
    from veltrix.pages.console.common.sessions import Profile

    try:
        address = accepted_email(email, config.notification.private_domains) if email else ""
    except InvalidAddress as error:
        raise typer.BadParameter(f"{email!r} is not a valid e-mail address", param_hint="--email") from error

    async def add(sign_ins: SignIns) -> tuple[Role, str]:
        # Members are looked up by a keyed hash of their address, which `address_hash` computes.
        memberships = await sign_ins.members.by_address(sign_ins.address_hash(address)) if address else []
        existing = next((candidate for candidate in memberships if candidate.organizer == organizer), None)
        if existing is None:
            member = sign_ins.new_member(organizer, role or Role.OWNER, Profile(name.strip(), address))
        else:
            member = replace(existing, role=role or existing.role)
        await sign_ins.members.save(member)
        async with documents(config) as store:
            await Suspensions(store).lift(organizer, member.id)
        return member.role, await sign_ins.create_link(member.id)

    public_url, _ = platform_urls(config)
    role, token = with_sign_ins(config, add)
    url = f"{public_url}/console/sign-in/{token}"

    if as_json:
        print_json({"organizer": organizer, "role": role.value, "url": url})
        return
    out = console()
    out.print(f"Open this link to sign in as {role.value} of {organizer}. It works once, for 15 minutes:\n")
    print_line(f"  {url}")


@app.command("list")
def list_(
    organizer: Annotated[
        str | None, typer.Option(metavar="NAME", help="Only members of this organizer.")
    ] = None,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """List members."""
    config = load_config(file, data=data).config
    refuse_alias(config, organizer)

    async def read(sign_ins: SignIns) -> list[dict[str, Any]]:
        rows = []
        organizers = [organizer] if organizer else await sign_ins.members.organizers()
        for name in organizers:
            for member in await sign_ins.members.members(name):
                profile = sign_ins.profile(member)
                rows.append(
                    {
                        "id": member.id,
                        "organizer": name,
                        "role": member.role.value,
                        "name": profile.name,
                        "email": profile.email,
                        "suspended": member.id in suspended,
                    }
                )
        return rows

    suspended = suspended_ids(config)
    members = with_sign_ins(config, read)
    if as_json:
        print_json(members)
        return
    if not members:
        console().print(f"No members. Invite one: veltrix member invite --organizer {organizer or 'acme'}")
    for row in members:
        team = "" if organizer else f"{row['organizer']}  "
        remark = "(suspended)" if row["suspended"] else ""
        person = " ".join(part for part in (row["name"], row["email"], remark) if part)
        print_line(f"{row['id']}  {team}{row['role']:<8} {person}".rstrip())


@app.command("remove")
def remove(
    member: Annotated[str, typer.Argument(metavar="ID", help="The member's id, from `veltrix member list`.")],
    file: ConfigFile = None,
    data: DataDirectory = None,
) -> None:
    """Remove a member, and sign them out everywhere."""
    config = platform_config(file, data)

    async def remove_member(sign_ins: SignIns) -> bool:
        return await sign_ins.members.remove(member)

    removed = with_sign_ins(config, remove_member)
    console().print(f"Removed {member}." if removed else f"There is no member {member}.", markup=False)
    raise typer.Exit(ExitCode.OK if removed else ExitCode.NEGATIVE)


def with_sign_ins(config: Config, action: Callable[[SignIns], Awaitable[T]]) -> T:
    """Run an action on the store of members, which a running platform also uses."""
    import asyncio

    from veltrix.adapters.system import SystemClock, SystemEntropy
    from veltrix.ops.stores import links_signer, members
    from veltrix.pages.console.common.sessions import SignIns

    async def run() -> T:
        async with members(config) as store:
            return await action(
                SignIns(store, links_signer(config), SystemClock(), SystemEntropy(), series_reader=None)
            )

    return asyncio.run(run())
