"""`veltrix cluster`: prepares clusters, and runs a test cluster on this machine."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from veltrix.cli import cluster_hosts, cluster_settings
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, Json, PasswordsFile, configured, read_passwords

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.lab.cluster.local import LocalCluster, Status
    from veltrix.ops.cluster_files.topology import Node

app = typer.Typer(no_args_is_help=True)
app.add_typer(cluster_settings.app, name="settings")
app.add_typer(cluster_settings.epoch, name="epoch")
app.command("generate")(cluster_hosts.generate)
app.command("grant")(cluster_hosts.grant)


class ProfileName(StrEnum):
    """The size of a test cluster."""

    SMALL = "small"
    HA = "ha"


Directory = Annotated[
    Path,
    typer.Option(
        "--directory",
        "-d",
        metavar="DIR",
        envvar="VELTRIX_CLUSTER_DIRECTORY",
        help="Directory for data, configuration and logs of the test cluster.",
    ),
]
Names = Annotated[
    list[str],
    typer.Argument(
        metavar="NAME...",
        help="Processes as shown by `status`, or a kind, a host, or `all`.",
        show_default=False,
    ),
]
HostName = Annotated[
    str, typer.Argument(metavar="HOST", help="A test host, such as host-1.", show_default=False)
]
DEFAULT_DIRECTORY = Path("var/cluster")


@app.callback()
def cluster() -> None:
    """Prepare a cluster, change its settings, or run a test cluster here."""


def made_or_new(
    directory: Path,
    profile: ProfileName | None,
    usual: ProfileName,
    hosts: int,
    processing: int = 0,
    services: int = 0,
) -> tuple[LocalCluster, str]:
    """The directory's cluster if it matches, or a new one; and why it has no test hosts."""
    from veltrix.lab.cluster.local import LocalCluster
    from veltrix.lab.cluster.network import unavailable_reason
    from veltrix.lab.cluster.plan import Profile
    from veltrix.lab.cluster.tools import Tools

    if not (directory / "cluster.json").exists():
        return LocalCluster.create(
            directory, Tools.here(), Profile(profile or usual), hosts, processing, services
        )
    why = unavailable_reason() if hosts else ""
    return LocalCluster.open(directory, Tools.here(), profile and profile.value, 0 if why else hosts), why


@app.command("up")
def up(
    profile: Annotated[
        ProfileName | None,
        typer.Option(
            help="`small`: one of each. `ha`: three of each engine, two of each service.  [default: small]",
            show_default=False,
        ),
    ] = None,
    directory: Directory = DEFAULT_DIRECTORY,
    hosts: Annotated[
        int,
        typer.Option(min=0, max=9, help="Test hosts with a network of their own (root, Linux); 3 fits `ha`."),
    ] = 0,
    services: Annotated[
        int,
        typer.Option(
            metavar="N",
            min=0,
            max=9,
            help="Processes of each service in a new cluster.  [default: by profile]",
            show_default=False,
        ),
    ] = 0,
    engines: Annotated[bool, typer.Option("--engines", help="Start only the engines.")] = False,
    watch: Annotated[
        bool,
        typer.Option(
            help="Also start Prometheus, Alertmanager and Grafana, if installed.",
        ),
    ] = True,
    as_json: Json = False,
) -> None:
    """Start a test cluster here, or what is missing of it. Waits until it is ready."""
    from veltrix.cli.common.output import warn
    from veltrix.lab.cluster.monitoring import Monitoring

    with told():
        directory = directory.resolve()
        it, why = made_or_new(directory, profile, ProfileName.SMALL, hosts, services=services)
        if why:
            warn(f"No test hosts: {why}. All processes use loopback addresses.")
        with _steps() as tell:
            it.up(tell, engines_only=engines)
            wrong = Monitoring(it).up(tell) if watch and not engines else []
        shown = it.status()
    for what in wrong:
        warn(f"The cluster runs, but {what}")
    _show(it, shown, as_json)


@app.command("down")
def down(
    directory: Directory = DEFAULT_DIRECTORY,
    remove: Annotated[bool, typer.Option("--remove", help="Also delete its data.")] = False,
    as_json: Json = False,
) -> None:
    """Stop the test cluster. `up` continues with the same data."""
    from veltrix.lab.cluster.monitoring import Monitoring

    with _opened(directory) as it:
        Monitoring(it).down()
        it.down()
        if remove:
            Monitoring(it).remove()
            it.remove()
    _done(
        as_json,
        {"down": True, "removed": remove},
        f"The cluster in {directory} is {'removed' if remove else 'down'}.",
    )


@app.command("status")
def status(directory: Directory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Show all processes with their state and role. Exit code 1 unless all are ready."""
    with _opened(directory) as it:
        shown = it.status()
    _show(it, shown, as_json)
    raise typer.Exit(ExitCode.OK if all(one.state == "ready" for one in shown) else ExitCode.NEGATIVE)


@app.command("kill")
def kill(
    names: Names,
    directory: Directory = DEFAULT_DIRECTORY,
    server: Annotated[
        bool, typer.Option("--server", help="Only the PostgreSQL server of a node, not its Patroni agent.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Kill processes immediately (SIGKILL). `up` or `restart` starts them again."""
    from veltrix.ops.cluster_files.topology import Kind

    def end(it: LocalCluster, nodes: Sequence[Node]) -> None:
        if not server:
            it.kill(nodes)
            return
        for node in nodes:
            if node.kind is not Kind.POSTGRES:
                raise typer.BadParameter(f"{node.name} is not a PostgreSQL node", param_hint="--server")
            it.kill_server(node)

    _apply_to(names, directory, as_json, "killed", end)


@app.command("pause")
def pause(names: Names, directory: Directory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Suspend processes (SIGSTOP) until `resume`."""
    _apply_to(names, directory, as_json, "paused", lambda it, nodes: it.pause(nodes))


@app.command("resume")
def resume(names: Names, directory: Directory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Continue suspended processes."""
    _apply_to(names, directory, as_json, "resumed", lambda it, nodes: it.resume(nodes))


@app.command("restart")
def restart(names: Names, directory: Directory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Restart processes and wait until they are ready."""

    def again(it: LocalCluster, nodes: Sequence[Node]) -> None:
        with _steps() as tell:
            it.restart(nodes, tell)

    _apply_to(names, directory, as_json, "restarted", again)


@app.command("cut")
def cut(
    host: HostName,
    directory: Directory = DEFAULT_DIRECTORY,
    one_way: Annotated[bool, typer.Option("--one-way", help="Drop only traffic to the host.")] = False,
    mute: Annotated[bool, typer.Option("--mute", help="Drop only traffic from the host.")] = False,
    as_json: Json = False,
) -> None:
    """Disconnect a test host, in one or both directions."""
    from veltrix.lab.cluster.network import Direction

    if one_way and mute:
        raise typer.BadParameter("without either option, both directions are cut", param_hint="--mute")
    way = Direction.TO if one_way else Direction.FROM if mute else Direction.BOTH
    with _opened(directory) as it:
        it.cut(host, way)
    _done(as_json, {"host": host, "network": "cut", "lost": way.value}, f"{host} is cut off ({way.value}).")


@app.command("delay")
def delay(
    host: HostName,
    milliseconds: Annotated[
        int, typer.Argument(metavar="MS", min=1, max=60_000, help="Delay in each direction.")
    ],
    directory: Directory = DEFAULT_DIRECTORY,
    as_json: Json = False,
) -> None:
    """Delay all traffic of a test host."""
    with _opened(directory) as it:
        it.delay(host, milliseconds)
    _done(
        as_json,
        {"host": host, "network": "delayed", "delay_ms": milliseconds},
        f"Traffic of {host} is delayed by {milliseconds} ms.",
    )


@app.command("heal")
def heal(
    hosts: Annotated[
        list[str] | None, typer.Argument(metavar="[HOST]...", help="Test hosts.  [default: all]")
    ] = None,
    directory: Directory = DEFAULT_DIRECTORY,
    as_json: Json = False,
) -> None:
    """End disconnections and delays."""
    with _opened(directory) as it:
        it.heal(hosts or [])
        healed = hosts or [host.name for host in it.plan.hosts]
    _done(as_json, {"healed": healed}, f"Healed: {', '.join(healed)}.")


@contextmanager
def told() -> Iterator[None]:
    """Convert errors of the cluster to `Failure`."""
    from veltrix.cli.common.failures import Failure
    from veltrix.lab.cluster.local import ClusterError
    from veltrix.lab.cluster.network import NetworkError
    from veltrix.lab.cluster.tools import EngineMissing

    try:
        yield
    except ClusterError as error:
        raise Failure(str(error), error.remedy) from error
    except EngineMissing as error:
        raise Failure(str(error)) from error
    except NetworkError as error:
        raise Failure(str(error)) from error


@contextmanager
def _opened(directory: Path) -> Iterator[LocalCluster]:
    from veltrix.lab.cluster.local import LocalCluster
    from veltrix.lab.cluster.tools import Tools

    with told():
        yield LocalCluster.open(directory.resolve(), Tools.here())


@contextmanager
def _steps() -> Iterator[Callable[[str, int, int], None]]:
    """Show the current step: on a terminal in place, elsewhere as a line when it has changed."""
    from veltrix.cli.common.output import console, escape

    errors = console(stderr=True)
    if errors.is_terminal:
        with errors.status("Starting …") as line:
            yield lambda what, done, total: line.update(
                f"[{done}/{total}] {escape(what)}".replace("[", "\\[", 1)
            )
        return
    last = ""

    def tell(what: str, done: int, total: int) -> None:
        nonlocal last
        if what != last:
            last = what
            errors.print(f"[{done}/{total}] {what}", markup=False, soft_wrap=True)

    yield tell


def _apply_to(
    names: Sequence[str],
    directory: Path,
    as_json: bool,
    word: str,
    do: Callable[[LocalCluster, Sequence[Node]], None],
) -> None:
    """Call `do` with the named processes that run."""
    from veltrix.lab.cluster.local import ClusterError

    with _opened(directory) as it:
        nodes: list[Node] = []
        for name in names:
            try:
                nodes += [node for node in it.plan.named(name) if node not in nodes]
            except KeyError:
                known = ", ".join(node.name for node in it.plan.nodes)
                raise typer.BadParameter(
                    f"there is no process {name}; there are {known}", param_hint="NAME"
                ) from None
        if word != "restarted" and not (nodes := [node for node in nodes if it.processes(node)]):
            raise ClusterError(
                f"{', '.join(names)} is not running", "veltrix cluster up starts missing processes"
            )
        do(it, nodes)
    told = [node.name for node in nodes]
    _done(as_json, {word: told}, f"{word.capitalize()}: {', '.join(told)}.")


def _done(as_json: bool, document: dict[str, Any], text: str) -> None:
    from veltrix.cli.common.output import console, print_json

    if as_json:
        print_json(document)
    else:
        console().print(text, markup=False, soft_wrap=True)


def _show(it: LocalCluster, shown: Sequence[Status], as_json: bool) -> None:
    """Print all processes."""
    from veltrix.cli.common.output import print_json, print_table
    from veltrix.lab.cluster.monitoring import Monitoring
    from veltrix.ops.cluster_files.topology import Kind

    watchers = Monitoring(it).status()
    doors = [f"http://{node.endpoint('http')}" for node in it.plan.of(Kind.REGISTRATION)]
    if as_json:
        print_json(
            {
                "profile": it.plan.profile.value,
                "directory": str(it.directory),
                "configuration": str(it.directory / "veltrix.toml"),
                "urls": doors,
                "hosts": [{"name": host.name, "address": host.address} for host in it.plan.hosts],
                "processes": [_document(it, one) for one in shown],
                "watchers": [
                    {"name": one.name, "pid": one.pid, "state": one.state, "url": one.url or None}
                    for one in watchers
                ],
            }
        )
        return
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, header_style="bold")
    columns = ["Name", "Host", "Pid", "Ports", "State", "Role"]
    for column in columns:
        table.add_column(column, overflow="fold", no_wrap=column in ("Name", "Pid"))
    colours = {"ready": "green", "starting": "yellow", "paused": "yellow"}
    for one in shown:
        ports = ", ".join(f"{name} {port}" for name, port in one.node.ports.items())
        host = " ".join(
            filter(None, [one.node.host, one.node.address, f"({one.network})" if one.network else ""])
        )
        state = Text(one.state, style=colours.get(one.state, "red"))
        table.add_row(one.node.name, host, str(one.pid or ""), ports, state, one.role)
    for watcher in watchers:
        state = Text(watcher.state, style=colours.get(watcher.state, "dim"))
        table.add_row(watcher.name, "", str(watcher.pid or ""), watcher.url, state, "watches")
    print_table(table)
    from veltrix.cli.common.output import console

    console().print(
        f"\nRegister at {' and '.join(doors)}; logs in {it.directory}/logs", soft_wrap=True, markup=False
    )


def _document(it: LocalCluster, one: Status) -> dict[str, Any]:
    return {
        "name": one.node.name,
        "kind": one.node.kind.value,
        "host": one.node.host or None,
        "address": one.node.address,
        "network": one.network or None,
        "ports": dict(one.node.ports),
        "pid": one.pid,
        "state": one.state,
        "role": one.role or None,
        "leader": one.leads,
        "log": str(it.registry.log(one.node.name)),
    }


@app.command("prepare")
def prepare(
    file: ConfigFile = None,
    passwords: PasswordsFile = None,
    roles: Annotated[
        bool,
        typer.Option(help="Also create roles and databases, as the administrator in postgres.user."),
    ] = True,
    as_json: Json = False,
) -> None:
    """Create topics, roles, databases, epoch and master key.

    Can be repeated while the cluster runs: adds missing parts, partitions after log.partitions was raised,
    and schema upgrades.
    """
    config = configured(file).config
    from veltrix.app.cluster_extra import require_extra
    from veltrix.cli.common.exit_codes import ExitCode
    from veltrix.cli.common.failures import Failure
    from veltrix.cli.common.output import console, print_json

    if not config.clustered:
        raise Failure(
            "no engines are configured",
            "set kafka.bootstrap_servers, postgres.hosts and etcd.endpoints",
            ExitCode.USAGE,
        )
    by_role = read_passwords(passwords) if passwords else {}
    require_extra()
    done = _run(config, by_role, roles)
    if as_json:
        print_json(done)
        return
    for engine, steps in done.items():
        for step in steps or ["nothing to do"]:
            console().print(f"{engine:<10}{step}", markup=False, soft_wrap=True)


def _run(config: Config, passwords: dict[str, str], roles: bool) -> dict[str, Any]:
    import asyncio

    from veltrix.app.prepare import prepare as run

    return asyncio.run(run(config, passwords, roles=roles))
