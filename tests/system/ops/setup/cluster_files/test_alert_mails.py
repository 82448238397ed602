"""Tests that the real Alertmanager mails through the account in a cluster's settings."""

import asyncio
import json
import ssl
from contextlib import closing
from email import message_from_bytes

import pytest
from aiosmtpd.smtp import SMTP, AuthResult

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.guide import PUBLIC_NAME, write_inputs
from tests.support.cluster.machines import NAMES
from tests.support.engines import free_port, listens, running
from tests.support.programs import program
from veltrix.ops.setup.cluster_files.alert_mails import email_configs
from veltrix.ops.setup.cluster_files.hosts import open_credentials
from veltrix.ops.setup.cluster_files.inputs import read_inputs
from veltrix.ops.setup.cluster_files.private_files import write_private


class Inbox(asyncio.Queue):
    async def handle_DATA(self, server, session, envelope):  # noqa: N802 - aiosmtpd looks for this name
        self.put_nowait((session, message_from_bytes(envelope.content)))
        return "250 OK"


async def mail_an_alert(directory, inbox):
    receiver = {"name": "operator", "email_configs": email_configs(read_inputs(directory, NAMES))}
    file, port = directory / "alertmanager.yml", free_port()
    file.write_text(
        json.dumps({"route": {"receiver": "operator", "group_wait": "0s"}, "receivers": [receiver]})
    )
    command = [program("prometheus-alertmanager"), f"--config.file={file}", f"--storage.path={directory}"]
    command += [f"--web.listen-address=127.0.0.1:{port}", "--cluster.listen-address="]
    with running(command, directory / "log") as server:
        server.wait_until(lambda: listens("127.0.0.1", port), "Alertmanager")
        amtool = await asyncio.create_subprocess_exec(
            program("amtool"), f"--alertmanager.url=http://127.0.0.1:{port}", "alert", "add", "Trial"
        )
        assert await amtool.wait() == 0
        return await asyncio.wait_for(inbox.get(), HANG_TIMEOUT_S)


@pytest.mark.parametrize(
    ("account", "greeting"),
    [
        ('password = "secret"\nhello_name = "out.example.org"', "out.example.org"),
        ('password_file = "{}/password"', PUBLIC_NAME),
    ],
    ids=["own greeting", "password file"],
)
async def test_mail_has_a_full_greeting_the_login_and_readable_addresses(tmp_path, account, greeting):
    """Debian 12's Alertmanager would send a line break in the password's file, of which `deploy` warns."""
    directory, inbox = write_inputs(tmp_path / "cluster"), Inbox()
    write_private(
        directory, open_credentials(directory).issue("mail", ["127.0.0.1"]) | {"password": "secret"}
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "tls.pem")
    options = {"hostname": "mail.example.org", "tls_context": context, "auth_exclude_mechanism": ["LOGIN"]}
    options["authenticator"] = lambda *arguments: AuthResult(success=True, auth_data=arguments[-1])
    server = await asyncio.get_running_loop().create_server(lambda: SMTP(inbox, **options), "127.0.0.1")
    with closing(server):
        (directory / "settings.toml").write_text(f"""
            http.public_url = "https://{PUBLIC_NAME}"
            notification.sender = "Théâtre du Lac <tickets@example.org>"
            alerts.mail_to = "Régie <you@bühne.example.org>"
            [smtp]
            host = "127.0.0.1"
            port = {server.sockets[0].getsockname()[1]}
            ca_file = "{directory}/ca.pem"
            username = "tickets"
            {account.format(directory)}
        """)
        session, mail = await mail_an_alert(directory, inbox)
    assert (session.host_name, *session.auth_data) == (greeting, b"tickets", b"secret")
    assert (mail["From"], mail["To"]) == ("tickets@example.org", "you@xn--bhne-0ra.example.org")
