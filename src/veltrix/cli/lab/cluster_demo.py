"""`veltrix cluster demo`: shows how a cluster on this machine survives the loss of its leaders."""

from __future__ import annotations

import typer

from veltrix.cli.cluster import cluster_errors_as_failures
from veltrix.cli.common.exit_codes import ExitCode


def demo() -> None:
    """Watch a cluster sell while its leaders are killed.

    Replaces the cluster and the report in var/demo-cluster. In a terminal, the cluster then stays up until
    Ctrl-C. Exit code 1 for a broken guarantee, an error page, or a recovery that never comes.
    """
    from veltrix.app.cluster_extra import require_cluster_libraries

    require_cluster_libraries()
    from veltrix.cli.common.output import console
    from veltrix.lab.cluster.tools import Tools
    from veltrix.lab.cluster_demo.command import ClusterDemo

    with cluster_errors_as_failures():
        has_passed = ClusterDemo(Tools.from_environment(), console()).run()
    raise typer.Exit(ExitCode.OK if has_passed else ExitCode.NEGATIVE)
