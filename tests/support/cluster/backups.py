"""Backs up and restores a running local cluster, in the order that the operator's manual gives.

A backup has three parts: the ledger (the main database), the command log on the Kafka brokers, and the vault
(the database of encryption keys).
"""

import os
import shutil
import subprocess

from veltrix.ops.setup.cluster_files.postgres import SUPERUSER
from veltrix.ops.setup.cluster_files.topology import ENGINES, SERVICES, Kind

LEDGER, VAULT = "veltrix", "veltrix_vault"


def back_up(cluster, directory):
    """Dump the ledger, take a snapshot of the brokers' disks, and dump the vault."""
    brokers = cluster.plan.nodes_of(Kind.KAFKA)
    _run_postgres_tool(cluster, "pg_dump", "--format=custom", f"--file={directory / LEDGER}", LEDGER)
    cluster.pause(brokers)
    try:
        for broker in brokers:
            _copy(cluster.directory / broker.name, directory / broker.name)
    finally:
        cluster.resume(brokers)
    _run_postgres_tool(cluster, "pg_dump", "--format=custom", f"--file={directory / VAULT}", VAULT)


def restore_backup(cluster, directory):
    """Stop the services, and replace log and databases. `veltrix restore` is still to be run."""
    brokers = cluster.plan.nodes_of(Kind.KAFKA)
    cluster.stop(cluster.plan.nodes_of(*SERVICES))
    cluster.kill(brokers)
    for broker in brokers:
        shutil.rmtree(cluster.directory / broker.name)
        _copy(directory / broker.name, cluster.directory / broker.name)
    cluster.start(brokers)
    for database in (VAULT, LEDGER):
        _run_postgres_tool(cluster, "dropdb", "--force", database)
        _run_postgres_tool(cluster, "createdb", database)
        _run_postgres_tool(cluster, "pg_restore", f"--dbname={database}", directory / database)
    cluster.wait_ready(cluster.plan.nodes_of(*ENGINES))
    subprocess.run(cluster.launcher.prepare_command(), check=True, capture_output=True)


def _run_postgres_tool(cluster, program, *arguments):
    primary = cluster.leader_of(Kind.POSTGRES)
    connection_options = (
        "--host",
        primary.address,
        "--port",
        primary.ports["client"],
        "--username",
        SUPERUSER,
    )
    credentials = cluster.launcher.credentials
    login = {"PGPASSWORD": credentials.password(SUPERUSER)} if credentials else {}
    command = [str(part) for part in (cluster.tools.postgres(program), *connection_options, *arguments)]
    subprocess.run(command, check=True, env=os.environ | login)


def _copy(source, target):
    """Copy a directory, keeping Kafka's large and nearly empty index files sparse."""
    subprocess.run(["cp", "--archive", "--sparse=always", source, target], check=True)
