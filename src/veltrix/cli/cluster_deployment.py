"""`veltrix cluster deploy`, and the commands for routine work on a cluster's hosts."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from veltrix.cli.cluster_hosts import (
    DEFAULT_DIRECTORY,
    ClusterDirectory,
    Hosts,
    announce_early_failover,
    check_certificate,
    copy_reminder,
    warn_of_omitted_mails,
)
from veltrix.cli.common.options import Json

if TYPE_CHECKING:
    from veltrix.ops.setup.cluster_deployment.deployment import Deployment

Package = Annotated[
    Path | None,
    typer.Option(
        "--package", metavar="FILE", exists=True, help="The wheel of Veltrix.  [default: as before]"
    ),
]
InstallOnly = Annotated[
    bool, typer.Option("--install-only", help="Start and restart nothing, for a recovery or a move.")
]


def deploy(
    hosts: Hosts = None,
    directory: ClusterDirectory = DEFAULT_DIRECTORY,
    package: Package = None,
    install_only: InstallOnly = False,
    as_json: Json = False,
) -> None:
    """Set up or update a cluster on three hosts, over SSH.

    Installs programs, a firewall, the public certificate and monitoring.
    Can be repeated: applies changed settings or a new package, one host at a time.
    """
    from veltrix.ops.setup.cluster_deployment.deployment import GRAFANA_PASSWORD_FILE
    from veltrix.ops.setup.cluster_deployment.package import discard_other_packages
    from veltrix.ops.setup.cluster_files.monitoring import PORTS

    with _deployment(directory, hosts or (), package, is_recovery=install_only) as deployment:
        deployment.run("install" if install_only else "deploy")
        discard_other_packages(deployment.package)
    warn_of_omitted_mails(deployment.inputs)
    if install_only:
        _report(as_json, "The hosts have all programs and files.", copy_reminder(directory))
        return
    inputs = deployment.inputs
    tunnels = " ".join(f"-L {PORTS[name]}:localhost:{PORTS[name]}" for name in ("grafana", "prometheus"))
    _report(
        as_json,
        f"The cluster runs for {inputs.public_url}.",
        f"For graphs, run: ssh -N {tunnels} {inputs.deployment.ssh_user}@{inputs.hosts[0]}",
        f"  Prometheus: http://localhost:{PORTS['prometheus']}/user/graphs.html",
        f"  Grafana, if it could be installed: http://localhost:{PORTS['grafana']}, "
        f"as admin with {directory / GRAFANA_PASSWORD_FILE}",
        copy_reminder(directory),
    )


def patch(directory: ClusterDirectory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Install Debian's updates and reboot, host by host."""
    with _deployment(directory) as deployment:
        deployment.run("patch")
    _report(as_json, "All hosts are patched and rebooted.")


def change_passwords(directory: ClusterDirectory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Change the passwords of the engines and of Grafana.

    Keeps the master key, the backups' passphrase and Kafka's cluster id.
    """
    with _deployment(directory) as deployment:
        deployment.change_passwords()
    _report(as_json, f"The passwords are changed. Renew your private copy of {directory}.")


def renew_certificates(directory: ClusterDirectory = DEFAULT_DIRECTORY, as_json: Json = False) -> None:
    """Renew the internal certificates, one host at a time."""
    with _deployment(directory) as deployment:
        deployment.renew_certificates()
    _report(as_json, f"The internal certificates are renewed. Renew your private copy of {directory}.")


def replace(
    host: Annotated[
        str, typer.Argument(metavar="HOST", help="The name that the new machine has taken over.")
    ],
    directory: ClusterDirectory = DEFAULT_DIRECTORY,
    as_json: Json = False,
) -> None:
    """Set up an empty machine in the place of a lost host."""
    with _deployment(directory, is_recovery=True) as deployment:
        if host.lower() not in deployment.inputs.hosts:
            raise typer.BadParameter(f"use one of {', '.join(deployment.inputs.hosts)}", param_hint="HOST")
        deployment.run("replace", new_host=host.lower())
    _report(as_json, f"{host} has all data. Wipe the old machine's disks, which have the master key.")


def upgrade_debian(
    directory: ClusterDirectory = DEFAULT_DIRECTORY,
    yes: Annotated[bool, typer.Option("--yes", help="Accept the downtime without a question.")] = False,
    as_json: Json = False,
) -> None:
    """Upgrade from Debian 12 to 13, with a downtime."""
    with _deployment(directory) as deployment:
        if not yes:
            typer.confirm("Sales stop until all hosts are upgraded. Go on?", abort=True, err=True)
        deployment.run("upgrade-debian")
    _report(as_json, "All hosts run Debian 13.")


@contextmanager
def _deployment(
    directory: Path, hosts: Sequence[str] = (), package: Path | None = None, *, is_recovery: bool = False
) -> Iterator[Deployment]:
    """Lock the cluster's directory, and yield the deployment that the directory describes.

    In a recovery, a public certificate that browsers would reject causes a warning instead of an error.
    """
    from veltrix.cli.common.failures import Failure
    from veltrix.ops.setup.cluster_deployment.deployment import Deployment, PlaybookFailed, locked
    from veltrix.ops.setup.cluster_deployment.package import cluster_package
    from veltrix.ops.setup.cluster_files.inputs import read_inputs

    with locked(directory):
        inputs = read_inputs(directory, hosts)
        check_certificate(directory, inputs, only_warn=is_recovery)
        try:
            yield Deployment(directory, inputs, cluster_package(directory, package))
        except PlaybookFailed:
            remedy = "remove the cause that is shown above, and repeat the command"
            raise Failure("the command stopped before its end", remedy) from None
        finally:
            announce_early_failover(directory, inputs)


def _report(as_json: bool, *lines: str) -> None:
    from veltrix.cli.common.output import console, print_json

    if as_json:
        print_json({"ok": True})
    else:
        console().print(*lines, sep="\n", markup=False, soft_wrap=True)
