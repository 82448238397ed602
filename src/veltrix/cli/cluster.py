"""`veltrix cluster`: prepares clusters, and runs a test cluster on this machine.

The engines are Kafka, PostgreSQL and etcd. A node is one process of the test cluster, and a test host is a
simulated machine whose network can be cut or delayed. Watchers are the monitoring tools, such as Prometheus.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from veltrix.cli import cluster_deployment, cluster_hosts, cluster_settings, doctor
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, Json, PasswordsFile, load_config, read_passwords
from veltrix.cli.common.output import console, escape, print_json, print_line, print_table, warn

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.lab.cluster.local import LocalCluster, Status
    from veltrix.ops.setup.cluster_files.topology import Node

app = typer.Typer(no_args_is_help=True)
app.add_typer(cluster_settings.app, name="settings")
app.add_typer(cluster_settings.epoch, name="epoch")
app.command("deploy")(cluster_deployment.deploy)
app.command("patch")(cluster_deployment.patch)
app.command("change-passwords")(cluster_deployment.change_passwords)
app.command("renew-certificates")(cluster_deployment.renew_certificates)
app.command("replace")(cluster_deployment.replace)
app.command("upgrade-debian")(cluster_deployment.upgrade_debian)
app.command("generate")(cluster_hosts.generate)
app.command("grant")(cluster_hosts.grant)
app.command("may-stop")(doctor.may_stop)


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
EarlyFailover = Annotated[
    bool, typer.Option("--early-failover", help="Replace a silent PostgreSQL primary within seconds.")
]
DEFAULT_DIRECTORY = Path("var/cluster")


@app.callback()
def cluster() -> None:
    """Prepare a cluster, change its settings, or run a test cluster here."""


def open_or_create_cluster(
    directory: Path,
    profile: ProfileName | None,
    default_profile: ProfileName,
    hosts: int,
    processing: int = 0,
    services: int = 0,
) -> tuple[LocalCluster, str]:
    """Open the directory's cluster, or create it with the given numbers of test hosts and processes.

    Return the cluster, and the reason why this machine cannot provide the requested test hosts ("" if it
    can).
    """
    from veltrix.lab.cluster.local import LocalCluster
    from veltrix.lab.cluster.network import unavailable_reason
    from veltrix.lab.cluster.plan import Profile
    from veltrix.lab.cluster.tools import Tools

    if not (directory / "cluster.json").exists():
        return LocalCluster.create(
            directory,
            Tools.from_environment(),
            Profile(profile or default_profile),
            hosts,
            processing,
            services,
        )
    no_hosts_reason = unavailable_reason() if hosts else ""
    profile_name = profile.value if profile else None
    usable_hosts = 0 if no_hosts_reason else hosts
    return LocalCluster.open(directory, Tools.from_environment(), profile_name, usable_hosts), no_hosts_reason


def switch_early_failover(local_cluster: LocalCluster, is_on: bool) -> LocalCluster:
    """Return the cluster with early failover on or off. Warn if it cannot be turned on."""
    local_cluster = local_cluster.with_early_failover(is_on)
    if is_on and not local_cluster.plan.has_early_failover:
        warn("Early failover stays off: only a stopped cluster of the profile ha can turn it on.")
    return local_cluster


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
    early_failover: EarlyFailover = False,
    watch: Annotated[
        bool,
        typer.Option(
            help="Also start Prometheus, Alertmanager and Grafana, if installed.",
        ),
    ] = True,
    as_json: Json = False,
) -> None:
    """Start a test cluster here, or what is missing of it. Waits until it is ready."""
    from veltrix.lab.cluster.monitoring import Monitoring

    with cluster_errors_as_failures():
        directory = directory.resolve()
        local_cluster, no_hosts_reason = open_or_create_cluster(
            directory, profile, ProfileName.SMALL, hosts, services=services
        )
        if no_hosts_reason:
            warn(f"No test hosts: {no_hosts_reason}. All processes use loopback addresses.")
        local_cluster = switch_early_failover(local_cluster, early_failover)
        with _step_reporter() as report_step:
            local_cluster.up(report_step, engines_only=engines)
            warnings = Monitoring(local_cluster).up(report_step) if watch and not engines else []
        statuses = local_cluster.status()
    for message in warnings:
        warn(f"The cluster runs, but {message}")
    _print_status(local_cluster, statuses, as_json)


@app.command("down")
def down(
    directory: Directory = DEFAULT_DIRECTORY,
    remove: Annotated[bool, typer.Option("--remove", help="Also delete its data.")] = False,
    as_json: Json = False,
) -> None:
    """Stop the test cluster. `up` continues with the same data."""
    from veltrix.lab.cluster.monitoring import Monitoring

    with _open_cluster(directory) as local_cluster:
        Monitoring(local_cluster).down()
        local_cluster.down()
        if remove:
            Monitoring(local_cluster).remove()
            local_cluster.remove()
    _print_result(
        as_json,
        {"down": True, "removed": remove},
        f"The cluster in {directory} is {'removed' if remove else 'down'}.",
    )


@app.command("status")
def status(directory: Directory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Show all processes with their state and role. Exit code 1 unless all are ready."""
    with _open_cluster(directory) as local_cluster:
        statuses = local_cluster.status()
    _print_status(local_cluster, statuses, as_json)
    raise typer.Exit(
        ExitCode.OK if all(process.state == "ready" for process in statuses) else ExitCode.NEGATIVE
    )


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
    from veltrix.ops.setup.cluster_files.topology import Kind

    def kill_nodes(local_cluster: LocalCluster, nodes: Sequence[Node]) -> None:
        if not server:
            local_cluster.kill(nodes)
            return
        for node in nodes:
            if node.kind is not Kind.POSTGRES:
                raise typer.BadParameter(f"{node.name} is not a PostgreSQL node", param_hint="--server")
            local_cluster.kill_server(node)

    _apply_to_nodes(names, directory, as_json, "killed", kill_nodes)


@app.command("pause")
def pause(names: Names, directory: Directory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Suspend processes (SIGSTOP) until `resume`."""
    _apply_to_nodes(
        names, directory, as_json, "paused", lambda local_cluster, nodes: local_cluster.pause(nodes)
    )


@app.command("resume")
def resume(names: Names, directory: Directory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Continue suspended processes."""
    _apply_to_nodes(
        names, directory, as_json, "resumed", lambda local_cluster, nodes: local_cluster.resume(nodes)
    )


@app.command("restart")
def restart(names: Names, directory: Directory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Restart processes, all at once, and wait for them."""

    def restart_nodes(local_cluster: LocalCluster, nodes: Sequence[Node]) -> None:
        with _step_reporter() as report_step:
            local_cluster.restart(nodes, report_step)

    _apply_to_nodes(names, directory, as_json, "restarted", restart_nodes, include_stopped=True)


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
    direction = Direction.TO if one_way else Direction.FROM if mute else Direction.BOTH
    with _open_cluster(directory) as local_cluster:
        local_cluster.cut(host, direction)
    _print_result(
        as_json,
        {"host": host, "network": "cut", "lost": direction.value},
        f"{host} is cut off ({direction.value}).",
    )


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
    with _open_cluster(directory) as local_cluster:
        local_cluster.delay(host, milliseconds)
    _print_result(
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
    with _open_cluster(directory) as local_cluster:
        local_cluster.heal(hosts or [])
        healed = hosts or [host.name for host in local_cluster.plan.hosts]
    _print_result(as_json, {"healed": healed}, f"Healed: {', '.join(healed)}.")


@contextmanager
def cluster_errors_as_failures() -> Iterator[None]:
    """Convert errors of the cluster to `Failure`."""
    from veltrix.cli.common.failures import Failure
    from veltrix.lab.cluster.local import ClusterError
    from veltrix.lab.cluster.network import NetworkError
    from veltrix.lab.cluster.tools import EngineMissing
    from veltrix.lab.load.client import ClientError

    try:
        yield
    except ClusterError as error:
        raise Failure(str(error), error.remedy) from error
    except (EngineMissing, NetworkError, ClientError) as error:
        raise Failure(str(error)) from error


@contextmanager
def _open_cluster(directory: Path) -> Iterator[LocalCluster]:
    from veltrix.lab.cluster.local import LocalCluster
    from veltrix.lab.cluster.tools import Tools

    with cluster_errors_as_failures():
        yield LocalCluster.open(directory.resolve(), Tools.from_environment())


@contextmanager
def _step_reporter() -> Iterator[Callable[[str, int, int], None]]:
    """Yield a progress callback that updates a status line on a terminal, and otherwise prints new steps."""

    stderr = console(stderr=True)
    if stderr.is_terminal:
        with stderr.status("Starting …") as status_line:
            # The backslash keeps Rich from reading the bracket as markup.
            yield lambda message, done, total: status_line.update(f"\\[{done}/{total}] {escape(message)}")
        return
    last_message = ""

    def report_step(message: str, done: int, total: int) -> None:
        nonlocal last_message
        if message != last_message:
            last_message = message
            print_line(f"[{done}/{total}] {message}", stderr=True)

    yield report_step


def _apply_to_nodes(
    names: Sequence[str],
    directory: Path,
    as_json: bool,
    past_tense: str,
    action: Callable[[LocalCluster, Sequence[Node]], None],
    *,
    include_stopped: bool = False,
) -> None:
    """Apply `action` to the named processes and print the result."""
    from veltrix.lab.cluster.local import ClusterError

    with _open_cluster(directory) as local_cluster:
        nodes: list[Node] = []
        for name in names:
            try:
                nodes += [node for node in local_cluster.plan.nodes_matching(name) if node not in nodes]
            except KeyError:
                known = ", ".join(node.name for node in local_cluster.plan.nodes)
                raise typer.BadParameter(
                    f"there is no process {name}; there are {known}", param_hint="NAME"
                ) from None
        if not include_stopped:
            nodes = [node for node in nodes if local_cluster.processes(node)]
            if not nodes:
                raise ClusterError(
                    f"{', '.join(names)} is not running", "veltrix cluster up starts missing processes"
                )
        action(local_cluster, nodes)
    node_names = [node.name for node in nodes]
    _print_result(as_json, {past_tense: node_names}, f"{past_tense.capitalize()}: {', '.join(node_names)}.")


def _print_result(as_json: bool, document: dict[str, Any], text: str) -> None:

    if as_json:
        print_json(document)
    else:
        print_line(text)


def _print_status(local_cluster: LocalCluster, statuses: Sequence[Status], as_json: bool) -> None:
    """Print all processes."""
    from veltrix.lab.cluster.monitoring import Monitoring
    from veltrix.ops.setup.cluster_files.topology import Kind

    watchers = Monitoring(local_cluster).status()
    urls = [f"http://{node.endpoint('http')}" for node in local_cluster.plan.nodes_of(Kind.REGISTRATION)]
    if as_json:
        print_json(
            {
                "profile": local_cluster.plan.profile.value,
                "directory": str(local_cluster.directory),
                "configuration": str(local_cluster.directory / "veltrix.toml"),
                "urls": urls,
                "hosts": [{"name": host.name, "address": host.address} for host in local_cluster.plan.hosts],
                "processes": [_status_json(local_cluster, process) for process in statuses],
                "watchers": [
                    {
                        "name": process.name,
                        "pid": process.pid,
                        "state": process.state,
                        "url": process.url or None,
                    }
                    for process in watchers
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
    for process in statuses:
        ports = ", ".join(f"{name} {port}" for name, port in process.node.ports.items())
        host = " ".join(
            filter(
                None,
                [process.node.host, process.node.address, f"({process.network})" if process.network else ""],
            )
        )
        state = Text(process.state, style=colours.get(process.state, "red"))
        table.add_row(process.node.name, host, str(process.pid or ""), ports, state, process.role)
    for watcher in watchers:
        state = Text(watcher.state, style=colours.get(watcher.state, "dim"))
        table.add_row(watcher.name, "", str(watcher.pid or ""), watcher.url, state, "watches")
    print_table(table)

    print_line(f"\nRegister at {' and '.join(urls)}; logs in {local_cluster.directory}/logs")


def _status_json(local_cluster: LocalCluster, process: Status) -> dict[str, Any]:
    return {
        "name": process.node.name,
        "kind": process.node.kind.value,
        "host": process.node.host or None,
        "address": process.node.address,
        "network": process.network or None,
        "ports": dict(process.node.ports),
        "pid": process.pid,
        "state": process.state,
        "role": process.role or None,
        "leader": process.leads,
        "log": str(local_cluster.registry.log(process.node.name)),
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
    and schema upgrades. Seals the decisions of rules that this version no longer has.
    """
    config = load_config(file).config
    from veltrix.app.cluster_extra import require_cluster_libraries
    from veltrix.cli.common.exit_codes import ExitCode
    from veltrix.cli.common.failures import Failure

    if not config.clustered:
        raise Failure(
            "no engines are configured",
            "set kafka.bootstrap_servers, postgres.hosts and etcd.endpoints",
            ExitCode.USAGE,
        )
    passwords_by_role = read_passwords(passwords) if passwords else {}
    require_cluster_libraries()
    steps_by_engine = _prepare_engines(config, passwords_by_role, roles)
    if as_json:
        print_json(steps_by_engine)
        return
    for engine, steps in steps_by_engine.items():
        for step in steps or ["nothing to do"]:
            print_line(f"{engine:<10}{step}")


def _prepare_engines(config: Config, passwords: dict[str, str], roles: bool) -> dict[str, Any]:
    import asyncio

    from veltrix.app.prepare import prepare as run
    from veltrix.cli.common.output import Progress

    with Progress("Preparing") as bar:
        return asyncio.run(run(config, passwords, roles=roles, progress=bar.step))
