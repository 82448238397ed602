"""All tools, their versions and their sources.

A program comes from Debian if that version suffices, else from conda-forge. Only the rest is compiled.
"""

import re
import sys
from hashlib import sha256
from pathlib import Path

from scripts.engines import conda, debian, environments, go, java, kafka_archive
from scripts.engines.directory import CHECKOUT, on_system, publish
from scripts.engines.tool import Tool

SUPPORT = CHECKOUT / "tests/support"


def _from_debian(name: str, packages: str, programs: str, probe: str, *, libraries: bool = True) -> Tool:
    """`programs` are paths below /usr. Without `libraries`, tests can copy them to another system."""

    def fetch(folder: Path) -> None:
        debian.unpack(folder, *(debian.with_libraries(*packages.split()) if libraries else packages.split()))
        debian.publish_unpacked(folder, *programs.split())

    def system() -> Path | None:
        found = [on_system(Path(program).name) for program in programs.split()]
        return found[0] if all(found) else None

    return Tool(name, fetch, probe=probe, system=system)


def _from_conda(name: str, package: str, version: str, program: str = "") -> Tool:
    def fetch(folder: Path) -> None:
        conda.install(folder, package, version)
        if program:
            publish(folder / "bin" / program)

    return Tool(name, fetch, version)


def _from_go(name: str, package: str, version: str) -> Tool:
    return Tool(name, lambda folder: go.build(folder, package, version), version)


def _from_maven(name: str, pom: Path) -> Tool:
    version = re.findall(r"<dependency>.*?<version>(.*?)<", pom.read_text(), re.DOTALL)[0]
    return Tool(
        name, lambda folder: java.fetch_jars(folder, pom), version, inputs=lambda: _sum(pom), needs=("java",)
    )


def _from_locks(name: str, *, python: Path | None = None, npm: Path | None = None) -> Tool:
    def fetch(folder: Path) -> None:
        if python:
            environments.install_python_lock(folder, python)
        if npm:
            environments.install_npm_lock(folder, npm.parent)

    def inputs() -> str:
        return " ".join(_sum(lock) for lock in (python, npm) if lock) + (f" {sys.version}" if python else "")

    return Tool(name, fetch, inputs=inputs, needs=("node",) if npm else ())


def _sum(file: Path) -> str:
    return sha256(file.read_bytes()).hexdigest()


_BUILT = (
    # conda-forge has only 0.5.10, which can lose a transaction at a checkpoint.
    _from_go("litestream", "github.com/benbjohnson/litestream/cmd/litestream", "0.5.18"),
    _from_go("stripe-mock", "github.com/stripe/stripe-mock", "0.203.0"),
)
_CLUSTER = (
    Tool("java", java.fetch_java, probe="java -version", system=java.system_java),
    Tool("postgres", debian.fetch_postgres, probe="postgres --version", system=debian.system_postgres),
    Tool(
        "patroni",
        environments.fetch_patroni,
        probe="patroni --version",
        inputs=lambda: _sum(environments.PATRONI_LOCK),
    ),
    _from_debian("etcd", "etcd-server etcd-client", "bin/etcd bin/etcdctl", "etcd --version"),
    Tool(
        "prometheus",
        debian.fetch_prometheus,
        probe="prometheus --version",
        inputs=lambda: debian.WEB_ASSETS,
        system=lambda: on_system("promtool") and on_system("prometheus"),
    ),
    Tool(
        "alertmanager",
        debian.fetch_alertmanager,
        probe="prometheus-alertmanager --version",
        system=lambda: on_system("amtool") and on_system("prometheus-alertmanager"),
    ),
    _from_debian("haproxy", "haproxy", "sbin/haproxy", "haproxy -v"),
    _from_maven("kafka", Path(__file__).with_name("kafka.xml")),
    Tool("kafka-archive", kafka_archive.fetch, inputs=kafka_archive.inputs, needs=("kafka",)),
)
_TESTS = (
    Tool("fonts", debian.fetch_fonts),
    Tool("mail-servers", debian.fetch_mail_servers),
    _from_debian("caddy", "caddy", "bin/caddy", "caddy version", libraries=False),
    _from_debian("nginx", "nginx", "sbin/nginx", "nginx -v"),
    _from_debian("pgbackrest", "pgbackrest", "bin/pgbackrest", "pgbackrest version"),
    _from_debian("pgbouncer", "pgbouncer", "sbin/pgbouncer", "pgbouncer --version"),
    _from_debian("shellcheck", "shellcheck", "bin/shellcheck", "shellcheck --version"),
    _from_conda("node", "nodejs", "24.16.0", "node"),
    _from_conda("ntfy", "ntfy", "2.21.0", "ntfy"),
    _from_conda("seaweedfs", "seaweedfs", "4.18", "weed"),
    _from_conda("traefik", "traefik", "3.7.1", "traefik"),
    _from_locks("axe", npm=SUPPORT / "axe/package-lock.json"),
    _from_maven("xrechnung", SUPPORT / "invoices/xrechnung/pom.xml"),
)
_SLOW_TESTS = (
    Tool("pebble", debian.fetch_pebble),
    _from_debian("spin", "spin", "bin/spin", "spin -V", libraries=False),
    _from_conda("kubernetes", "kubernetes", "1.34.3", "kubectl"),
    _from_conda("full-prometheus", "prometheus", "2.34.0"),  # Debian's build cannot discover pods
    _from_conda("helm", "kubernetes-helm", "4.2.0", "helm"),
    _from_locks(
        "clients", python=SUPPORT / "clients/requirements.txt", npm=SUPPORT / "clients/package-lock.json"
    ),
    _from_locks("release", python=CHECKOUT / "requirements-release.lock"),
    _from_maven("verapdf", SUPPORT / "invoices/verapdf/pom.xml"),
    _from_debian("redis", "redis-server redis-tools", "bin/redis-server", "redis-server --version"),
    Tool(
        "pretix", environments.fetch_pretix, inputs=lambda: f"{_sum(environments.PRETIX_LOCK)} {sys.version}"
    ),
)

TOOLS = {tool.name: tool for tool in (*_BUILT, *_CLUSTER, *_TESTS, *_SLOW_TESTS)}
"""In the order of installation: the longest first, and each after those that it needs."""
CLUSTER = [tool.name for tool in _CLUSTER]
QUICK = ["postgres", "etcd", "kafka", "fonts", "axe"]
"""What `make test` needs. None of it is compiled."""
EXTENDED = [tool.name for tool in (*_BUILT, *_CLUSTER, *_TESTS)]
