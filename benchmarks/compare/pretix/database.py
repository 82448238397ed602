"""pretix's PostgreSQL server. It has PostgreSQL's default settings, so every commit is durable."""

import subprocess
from dataclasses import dataclass
from pathlib import Path

from veltrix.lab.cluster.plan import LOOPBACK
from veltrix.lab.cluster.tools import Tools, unprivileged_account

USER = "pretix"
NAME = "postgres"


@dataclass(frozen=True)
class Database:
    tools: Tools
    directory: Path
    port: int

    def create(self) -> list[str]:
        """Create the server's files, and return the command that runs it."""
        account = unprivileged_account()
        self.directory.mkdir(mode=0o700)
        account.chown(self.directory)
        data = f"-D{self.directory}"
        options = (f"--username={USER}", "--auth=trust", "--encoding=UTF8", "--locale=C")
        initdb = account.wrap_command([self.tools.postgres("initdb"), data, *options])
        subprocess.run(initdb, cwd=self.directory, stdout=subprocess.DEVNULL, check=True)
        listening = (f"--listen_addresses={LOOPBACK}", f"--port={self.port}", "--unix_socket_directories=")
        return account.wrap_command([self.tools.postgres(), data, *listening])

    def is_ready(self) -> bool:
        return subprocess.run(self._client("pg_isready", "--quiet"), check=False).returncode == 0

    def query(self, statements: str) -> str:
        """Run SQL, and return a line for each row."""
        psql = self._client(
            "psql", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "-vON_ERROR_STOP=1"
        )
        return subprocess.check_output(psql, input=statements, encoding="utf-8")

    def dump(self) -> str:
        """Return the SQL that restores the database."""
        return subprocess.check_output(self._client("pg_dump"), encoding="utf-8")

    def _client(self, program: str, *options: str) -> list[str]:
        address = f"--dbname=postgresql://{USER}@{LOOPBACK}:{self.port}/{NAME}"
        return [str(self.tools.postgres(program)), address, *options]
