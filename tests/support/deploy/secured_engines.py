"""Runs one node of each engine, with the TLS and the logins that deploy/helm/cluster.yaml expects."""

import signal
from contextlib import ExitStack, contextmanager
from functools import partial

from tests.support.deploy.images import run
from tests.support.engines import directory_for, free_port, listens, running
from tests.support.programs import program
from veltrix.lab.cluster.kafka import format_command
from veltrix.lab.cluster.kafka import start_command as kafka_command
from veltrix.lab.cluster.postgres import init_command
from veltrix.lab.cluster.postgres import start_command as postgres_command
from veltrix.lab.cluster.tools import unprivileged_account
from veltrix.ops.setup.cluster_files import etcd, kafka
from veltrix.ops.setup.cluster_files.generator import format_assignments
from veltrix.ops.setup.cluster_files.postgres import PostgresNode


@contextmanager
def secured_engines(tools, address, tls, password):
    """Yield the settings for the engines. Kafka's user and PostgreSQL's superuser have `password`."""
    endpoints = {}
    with ExitStack() as stack:
        for name, prepare in {"kafka": _kafka, "postgres": _postgres, "etcd": _etcd}.items():
            directory, port = stack.enter_context(directory_for(name)), free_port()
            command = prepare(tools, directory, (address, port), tls, password)
            server = stack.enter_context(running(command, directory / "log", signal.SIGINT))
            server.wait_until(partial(listens, address, port), name)
            endpoints[name] = [f"{address}:{port}"]
        yield {
            "kafka": {"bootstrap_servers": endpoints["kafka"], "replication": 1, "min_insync": 1},
            "postgres": {"hosts": endpoints["postgres"]},
            "etcd": {"endpoints": endpoints["etcd"]},
        }


def _kafka(tools, directory, endpoint, tls, password):
    node = kafka.KafkaNode(1, "127.0.0.1", free_port(), free_port(), directory)
    login = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    settings = kafka.properties(node, [node]) | {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": tls.identity,
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "listener.name.pods.scram-sha-512.sasl.jaas.config": login,
        "broker.session.timeout.ms": "60000",  # no other broker could take over
    }
    settings["listener.security.protocol.map"] += ",PODS:SASL_SSL"
    for name in ("listeners", "advertised.listeners"):
        settings[name] += ",PODS://{}:{}".format(*endpoint)
    file = directory / "server.properties"
    file.write_text(format_assignments(settings))
    user = f"--add-scram=SCRAM-SHA-512=[name=veltrix,password={password}]"
    run(*format_command(tools, file, kafka.cluster_id("pods")), user)
    return kafka_command(tools, file)


def _postgres(tools, directory, endpoint, tls, password):
    node, account = PostgresNode("postgres", *endpoint, directory), unprivileged_account()
    identity, password_file = directory / "tls.pem", directory / "password"
    run("cp", tls.identity, identity)
    password_file.write_text(password)
    for path in (directory, identity, password_file):
        account.chown(path)
    run(*account.wrap_command(init_command(tools, node)), f"--pwfile={password_file}", cwd=directory)
    (node.data / "pg_hba.conf").write_text("hostssl all all all scram-sha-256\n")
    settings = {"ssl": "on", "ssl_cert_file": identity, "ssl_key_file": identity, "max_connections": "300"}
    return account.wrap_command(postgres_command(tools, node, settings))


def _etcd(_tools, directory, endpoint, tls, _password):
    member = etcd.EtcdMember("etcd", *endpoint, free_port(), directory)
    flags = etcd.flags(member, [member], "pods", tls) | {"auth-token": "simple"}
    return [program("etcd"), *(f"--{name}={value}" for name, value in flags.items())]
