"""`veltrix cluster generate` and `grant`, which set up a cluster on three hosts."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

from veltrix.cli.common.options import ConfigFile, Json, load_config

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.ops.setup.cluster_files.inputs import Inputs

DEFAULT_DIRECTORY: Final = Path("cluster")
Hosts = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[HOST]...",
        help="The three names under which the hosts reach each other.  [default: as before]",
    ),
]
ClusterDirectory = Annotated[
    Path,
    typer.Option(
        "--directory", "-d", metavar="DIR", help="Has settings.toml and backup.conf, and gets the results."
    ),
]


def generate(
    hosts: Hosts = None, directory: ClusterDirectory = DEFAULT_DIRECTORY, as_json: Json = False
) -> None:
    """Write all files for a cluster on three hosts.

    The files cover engines, certificates, passwords, units, the load balancer and the backup.
    Can be repeated: keeps passwords and keys, and renews the certificates.

    Unpack each HOST.tar in the root directory of its host.
    """
    from veltrix.cli.common.output import console, print_json, warn
    from veltrix.ops.setup.cluster_files.hosts import open_credentials, write_archives
    from veltrix.ops.setup.cluster_files.inputs import PUBLIC_CERTIFICATE, read_inputs
    from veltrix.ops.setup.cluster_files.public_certificate import read_acme_account

    inputs = read_inputs(directory, hosts or [])
    check_certificate(directory, inputs, only_warn=True)
    credentials = open_credentials(directory)
    credentials.discard_certificates()
    archives = [str(path) for path in write_archives(directory, inputs)]
    announce_early_failover(directory, inputs)
    if inputs.public_certificate is None and read_acme_account(credentials.directory) is None:
        warn(f"Browsers will not trust the site until {directory / PUBLIC_CERTIFICATE} has its certificate.")
    warn_of_omitted_mails(inputs)
    if as_json:
        print_json({"archives": archives})
        return
    console().print(*archives, copy_reminder(directory), sep="\n", markup=False, soft_wrap=True)


def copy_reminder(directory: Path) -> str:
    return f"Keep a private copy of {directory}, apart from the backups, which are unreadable without it."


def announce_early_failover(directory: Path, inputs: Inputs) -> None:
    """Tell the operator if this command has turned on early failover, the default for a new cluster."""
    from veltrix.cli.common.output import warn
    from veltrix.ops.setup.cluster_files.inputs import DEPLOYMENT_FILE, HOSTS_FILE

    if inputs.adds_early_failover and (directory / HOSTS_FILE).exists():
        warn(
            f"Added early_failover = true to {directory / DEPLOYMENT_FILE}, so that a lost primary is "
            "replaced within seconds. See docs/operators/early-failover.md."
        )


def warn_of_omitted_mails(inputs: Inputs) -> None:
    from veltrix.cli.common.output import warn
    from veltrix.ops.setup.cluster_files.alert_mails import omission_reason

    if reason := omission_reason(inputs.settings):
        warn(f"Alertmanager sends no mails, because {reason}. You still get the built-in alerts.")


def check_certificate(directory: Path, inputs: Inputs, *, only_warn: bool) -> None:
    """Refuse a supplied certificate that browsers would reject, or with `only_warn` print a warning."""
    from veltrix.cli.common.output import warn
    from veltrix.ops.setup.cluster_files.inputs import PUBLIC_CERTIFICATE, invalid_input
    from veltrix.ops.setup.cluster_files.public_certificate import rejection_reason

    file = directory / PUBLIC_CERTIFICATE
    if inputs.public_certificate and (
        reason := rejection_reason(inputs.public_certificate, inputs.public_host)
    ):
        if not only_warn:
            raise invalid_input(file, reason, "replace the file, or delete it to get a certificate by ACME")
        warn(f"Browsers will reject the certificate in {file}, which {reason}.")


def load_cluster_config(file: Path | None) -> Config:
    from veltrix.app.cluster_extra import require_cluster_libraries

    config = load_config(file).config
    if not config.clustered:
        raise typer.BadParameter("no engines are configured", param_hint="--config")
    require_cluster_libraries()
    return config


def grant(file: ConfigFile = None, as_json: Json = False) -> None:
    """Create Kafka's ACLs for the four services."""
    import asyncio

    from veltrix.cli.common.output import console, print_json

    config = load_cluster_config(file)
    from veltrix.adapters.kafka.acls import create_acls
    from veltrix.adapters.system import SystemClock
    from veltrix.app.engines import StartupWait, kafka_settings
    from veltrix.ops.setup.cluster_files.kafka import TOPIC_ACCESS

    settings = kafka_settings(config, "veltrix-grant")
    startup_wait = StartupWait(SystemClock(), config.operations.start_wait_s)
    asyncio.run(startup_wait.get("Kafka", lambda: create_acls(settings, TOPIC_ACCESS)))
    if as_json:
        print_json({"granted": TOPIC_ACCESS})
    else:
        console().print(f"Kafka has ACLs for {', '.join(TOPIC_ACCESS)}.")
