"""Prepares a cluster's directory for each operation, and runs the operation's playbook."""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import msgspec
from yarl import URL

from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.ops.setup.cluster_files.credentials import AUTHORITY_FILE, Credentials
from veltrix.ops.setup.cluster_files.hosts import open_credentials, write_archives
from veltrix.ops.setup.cluster_files.inputs import HOSTS_FILE, Inputs, invalid_input
from veltrix.ops.setup.cluster_files.private_files import write_private
from veltrix.ops.setup.cluster_files.public_certificate import create_acme_account

PLAYBOOKS: Final = Path(__file__).with_name("playbooks")
GRAFANA_PASSWORD_FILE: Final = "grafana-password"  # noqa: S105 - the name of a file


class PlaybookFailed(Exception):
    """Ansible has stopped, and has printed why."""


@dataclass(frozen=True, slots=True)
class Deployment:
    """A cluster's directory and hosts. Every operation can be repeated after it raised `PlaybookFailed`."""

    directory: Path
    inputs: Inputs
    package: Path

    @property
    def credentials(self) -> Credentials:
        return open_credentials(self.directory)

    def renew_certificates(self) -> None:
        self.run("check")
        self.credentials.discard_certificates()
        self.run("deploy")

    def change_passwords(self) -> None:
        """Give new passwords to all processes, and only then require them."""
        credentials = self.credentials
        if not credentials.passwords.is_changing:
            self.run("check")
            credentials.passwords.changed().save(credentials.directory)
        self.run("deploy")
        replace(credentials.passwords, is_changing=False).save(credentials.directory)
        self.run("deploy")

    def run(self, playbook: str, **options: str) -> None:
        """Generate the hosts' files, and run a playbook."""
        if not (self.directory / HOSTS_FILE).exists():
            # Generating the files makes the hosts' names permanent, so look for typing mistakes first.
            self._run_ansible("inspect", {"operation": playbook, **options})
        credentials = self.credentials
        # This also stores the passwords that were derived from a seed.
        credentials.passwords.save(credentials.directory)
        if self.inputs.public_certificate is None:
            create_acme_account(credentials.directory)
        write_private(self.directory, {GRAFANA_PASSWORD_FILE: f"{credentials.password('grafana')}\n"})
        write_archives(self.directory, self.inputs)
        self._run_ansible(playbook, {"operation": playbook, **options})

    def _run_ansible(self, playbook: str, options: dict[str, str]) -> None:
        """Run a playbook, or raise `PlaybookFailed`. No variable holds a secret that Ansible could print."""
        program = _find_ansible()
        arguments = json.dumps(options)
        with TemporaryDirectory() as temporary:
            inventory = Path(temporary, "inventory.json")
            inventory.write_text(
                json.dumps({"all": {"hosts": dict.fromkeys(self.inputs.hosts), "vars": self._variables()}})
            )
            result = subprocess.run(  # noqa: S603 - no shell, and our own playbooks
                [program, "--inventory", inventory, "--extra-vars", arguments, PLAYBOOKS / f"{playbook}.yml"],
                env=os.environ | {"ANSIBLE_CONFIG": str(PLAYBOOKS / "ansible.cfg")},
                stdout=sys.stderr,
                check=False,
            )
        if result.returncode:
            raise PlaybookFailed

    def _variables(self) -> dict[str, object]:
        settings = self.inputs.deployment
        return msgspec.structs.asdict(settings) | {
            "ansible_user": settings.ssh_user,
            "kafka_urls": settings.kafka_urls,
            "kafka_archive": str(self.package.resolve().with_name(f"kafka-{settings.kafka_version}.tgz")),
            "cluster_directory": str(self.directory.resolve()),
            "package": str(self.package.resolve()),
            "base_rules": BASE_RULES,
            "newest_rules": NEWEST_RULES,
            "authority_checksum": sha256(
                (self.credentials.directory / AUTHORITY_FILE).read_bytes()
            ).hexdigest(),
            "password_generation": self.credentials.passwords.generation,
            "has_smtp_password_file": "password_file" in self.inputs.settings.get("smtp", {}),
            "public_port": URL(self.inputs.public_url).port,
        }


@contextmanager
def locked(directory: Path) -> Iterator[None]:
    """Lock the cluster's directory, so that two commands cannot stop two hosts at the same time."""
    if not directory.is_dir():
        raise invalid_input(directory, "does not exist", "name the cluster's directory with --directory")
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise invalid_input(
                directory, "is in use by another command", "wait until that has ended"
            ) from None
        yield
    finally:
        os.close(descriptor)


def _find_ansible() -> str:
    """Return the program beside this Python: the system's Ansible may be too old for Debian 13."""
    if program := shutil.which("ansible-playbook", path=Path(sys.executable).parent):
        return program
    raise invalid_input(
        "Ansible", "is not installed", "install the package of Veltrix with the extra [deploy]"
    )
