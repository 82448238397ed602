"""Runs the commands of docs/operators/cluster.md on containers, with local mail, S3 and payment servers."""

import asyncio
import json
import os
import shutil
import ssl
import subprocess
import sys
from collections import deque
from contextlib import AsyncExitStack, asynccontextmanager, closing, contextmanager
from dataclasses import dataclass, field
from email import message_from_bytes
from email.policy import default
from pathlib import Path

import httpx2
from aiosmtpd.smtp import SMTP, AuthResult

from tests.support.cluster.machines import NAMES, OUTSIDER, PROVIDERS, Machines
from tests.support.cluster.releases import COMMIT_OF_1_0_0, released_file
from tests.support.cluster.shared_cores import drop_ins
from tests.support.docs import pages
from tests.support.docs.server.debian import install
from tests.support.docs.server.wheel import build_wheel
from tests.support.engines import free_port, listens, running
from tests.support.paths import ROOT
from tests.support.programs import program
from veltrix.lab.rehearsal.provider import Provider, running_provider
from veltrix.ops.setup.cluster_files.credentials import Credentials, Tls
from veltrix.ops.setup.cluster_files.private_files import write_private

GUIDE = pages.DOCS / "operators/cluster.md"
PUBLIC_NAME = "tickets.example.org"
PUBLIC_URL = f"https://{PUBLIC_NAME}"
OPERATOR = "you@example.org"
MANUAL_STEPS = (
    "Install the programs",
    "Generate the files",
    "Start the engines",
    "Change settings or renew certificates",
    "Replace a machine",
)
"""Sections that only the guide of 1.0.0 has. Their commands must keep working."""


def blocks(heading, language="sh"):
    """Return the code blocks in one section of the guide."""
    text = (
        released_file(COMMIT_OF_1_0_0, "docs/operators/cluster.md")
        if heading in MANUAL_STEPS
        else pages.read(GUIDE)
    )
    section = pages.section(text, heading)
    return [block.text for block in pages.blocks(section) if block.info == (language,)]


def write_inputs(directory):
    """Create the cluster's directory with the guide's examples."""
    (settings,), (backup,) = blocks("Describe the cluster", "toml"), blocks("Describe the cluster", "ini")
    write_private(directory, {"settings.toml": settings, "backup.conf": backup})
    return directory


def install_programs(image, tools, checkout=ROOT):
    """Run the guide's installation in `image`, with a Kafka archive built from the jars of `make engines`."""
    home = image / "root"
    build_wheel(checkout, home)
    release = next((tools.engines_directory / "kafka").glob("kafka_*.jar")).stem
    shutil.copytree(tools.engines_directory / "kafka", home / release / "libs")
    subprocess.run(["tar", "-czf", f"{release}.tgz", release], cwd=home, check=True)
    install(image, "".join(blocks("Install the programs")))
    for path, text in drop_ins().items():
        (image / path).parent.mkdir(exist_ok=True)
        (image / path).write_text(text)


class RoundRobinTransport(httpx2.AsyncHTTPTransport):
    """An HTTP transport that connects to the machines in turn, like round-robin DNS."""

    def __init__(self, machines, context):
        super().__init__(verify=context)
        self.addresses = deque(machines.hosts[name].address for name in NAMES)

    async def handle_async_request(self, request):
        self.addresses.rotate()
        request.url = request.url.copy_with(host=self.addresses[0])
        request.extensions |= {"sni_hostname": PUBLIC_NAME, "timeout": {"connect": 3, "read": 30}}
        response = await super().handle_async_request(request)
        if response.status_code in (502, 504):
            await response.aclose()
            raise httpx2.ReadError("the load balancer lost its connection")
        return response


class Mailbox:
    def __init__(self):
        self.recipients = set()
        self.alerts = []
        """The lines of the mails to the operator."""

    async def handle_DATA(self, server, session, envelope):  # noqa: N802 - aiosmtpd looks for this name
        self.recipients.update(envelope.rcpt_tos)
        if OPERATOR in envelope.rcpt_tos:
            message = message_from_bytes(envelope.content, policy=default)
            self.alerts += message.get_body(("plain", "html")).get_content().splitlines()
        return "250 OK"


@dataclass
class Site:
    """The deployment under test: its machines, an HTTP client, and fake payment and mail servers."""

    machines: Machines
    client: httpx2.AsyncClient
    provider: Provider
    mailbox: Mailbox
    s3_server: subprocess.Popen
    tls: Tls
    client_context: ssl.SSLContext
    programs: Path
    """The directory with the operator's `ssh`."""
    outputs: list[str] = field(default_factory=list)

    @property
    def process_options(self):
        """The options of a process on the operator's computer."""
        home = self.machines.directory
        path = f"{self.programs}:{Path(sys.executable).parent}:{os.defpath}"
        return {
            "cwd": home,
            "env": {"PATH": path, "HOME": home, "LANG": "C.UTF-8"},
            "stdin": subprocess.DEVNULL,
        }

    async def follow(self, *headings):
        """Run the commands below these headings, as they are printed."""
        return await self.shell("".join(block for heading in headings for block in blocks(heading)))

    async def shell(self, commands):
        """Run commands on the operator's computer, and return their output. All must succeed."""
        result = await asyncio.to_thread(
            subprocess.run,
            ["bash", "-ec", blocks("Run commands on the hosts")[0] + commands],
            **self.process_options,
            capture_output=True,
            text=True,
        )
        self.outputs.append(result.stdout + result.stderr)
        assert result.returncode == 0, "\n".join([commands, result.stdout, result.stderr, *self.journals()])
        return result.stdout

    def journals(self):
        return [
            self.machines.run(name, "journalctl -n 30 -u 'veltrix*'").stdout
            for name in self.machines.containers
        ]


@asynccontextmanager
async def prepared_site(directory, image):
    """Provide the guide's prerequisites. The machines are not booted yet."""
    public_authority = Credentials(directory / "authority")
    public_authority.create()
    write_private(directory, public_authority.issue("providers", [PUBLIC_NAME, OUTSIDER, *PROVIDERS]))
    tls = Tls.in_directory(directory)
    context = ssl.create_default_context(cafile=tls.authority)
    async with AsyncExitStack() as stack:
        machines = stack.enter_context(Machines(directory, image))
        machines.trust("providers", (directory / "ca.pem").read_text())
        s3_server = stack.enter_context(_s3(directory / "s3", machines.gateway, tls))
        mailbox = Mailbox()
        await stack.enter_async_context(mail_server(mailbox, machines.gateway, tls))
        client = await stack.enter_async_context(
            httpx2.AsyncClient(transport=RoundRobinTransport(machines, context), trust_env=False)
        )
        webhook_url = f"{PUBLIC_URL}/payment-notices/stripe/acme"
        provider = await stack.enter_async_context(running_provider(machines.gateway, client, webhook_url))
        inputs = write_inputs(directory / "cluster")
        shutil.copyfile(tls.identity, inputs / "public.pem")
        with (inputs / "settings.toml").open("a") as settings:
            settings.write(f'[payments]\nstripe_url = "{provider.url}"\n')
        yield Site(machines, client, provider, mailbox, s3_server, tls, context, machines.ssh.parent)


@asynccontextmanager
async def mail_server(mailbox, address, tls):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tls.identity)
    options = {"tls_context": context, "authenticator": lambda *_: AuthResult(success=True)}
    options["auth_exclude_mechanism"] = ["LOGIN"]  # Alertmanager knows only the usual prompts
    sessions = []

    def new_session():
        sessions.append(SMTP(mailbox, hostname="mail.example.org", **options))
        return sessions[-1]

    with closing(await asyncio.get_running_loop().create_server(new_session, address, 587)):
        try:
            yield
        finally:
            for session in sessions:  # a destroyed machine closes nothing
                if session.transport:
                    session.transport.abort()
            await asyncio.sleep(0)


@contextmanager
def _s3(directory, address, tls):
    """Run SeaweedFS as an S3 server with the guide's bucket and login."""
    login = {"accessKey": "tickets", "secretKey": "the-secret-key"}
    identity = {"name": "tickets", "credentials": [login], "actions": ["Read", "Write", "List"]}
    write_private(directory, {"s3.json": json.dumps({"identities": [identity]})})
    services = ("master", "volume", "filer", "s3")
    ports = {f"{service}.port{kind}": free_port() for service in services for kind in ("", ".grpc")}
    command = [
        *(program("weed"), "-logtostderr", "server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"),
        *(f"-dir={directory}", f"-s3.config={directory}/s3.json", "-s3.port.iceberg=0", "-master.peers=none"),
        *("-master.telemetry=false", "-volume.max=100", "-volume.minFreeSpace=0", f"-s3.ip.bind={address}"),
        *("-s3.port.https=443", f"-s3.cert.file={tls.identity}", f"-s3.key.file={tls.identity}"),
        *(f"-{name}={port}" for name, port in ports.items()),
    ]
    with running(command, directory / "log") as server:
        server.wait_until(lambda: listens(address, 443), "SeaweedFS")
        first_file = f"http://127.0.0.1:{ports['filer.port']}/buckets/backups/first"
        httpx2.put(first_file, content=b"creates the bucket", trust_env=False, timeout=60).raise_for_status()
        yield server.process
