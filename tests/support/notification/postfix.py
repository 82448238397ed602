"""Debian's Postfix and Dovecot on loopback, as a mail provider for the domain club.example.org.

They cannot relay: Postfix has no SMTP client, and refuses other domains even after a login. Both have their
paths compiled in, so each runs in a mount namespace in which the unpacked packages overlay /usr.
"""

from __future__ import annotations

import os
import shutil
import ssl
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.engines import free_port, listens, unavailable
from tests.support.notification.mail_server import certificate
from tests.support.platform import POLL_S
from tests.support.programs import installed

DOMAIN = "club.example.org"
PASSWORD = "grüß dich"
MAILS_PER_PERIOD = 4

_MAIN = """
compatibility_level = 3.6
myhostname = mail.{domain}
queue_directory = {home}/queue
data_directory = {home}/data
meta_directory = {home}
maillog_file = {home}/data/log
maillog_file_prefixes = {home}
mail_owner = daemon
setgid_group = mail
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mydestination =
mynetworks =
alias_maps =
local_recipient_maps =
default_transport = error:no relaying
relay_transport = error:no relaying
smtpd_relay_restrictions = reject_unauth_destination
smtpd_peername_lookup = no
smtpd_error_sleep_time = 0
in_flow_delay = 0
virtual_mailbox_domains = {domain}
virtual_mailbox_maps = regexp:{home}/mailboxes
virtual_transport = lmtp:unix:{home}/run/lmtp
header_checks = regexp:{home}/headers
smtpd_sasl_auth_enable = yes
smtpd_sasl_type = dovecot
smtpd_sasl_path = {home}/run/sasl
smtpd_tls_security_level = encrypt
smtpd_tls_cert_file = {home}/mail.pem
anvil_rate_time_unit = 3s
"""
_MASTER = """
127.0.0.1:{host.smtp} inet n - n - - smtpd
127.0.0.1:{host.limited_at_mail} inet n - n - - smtpd -o smtpd_client_message_rate_limit={rate}
127.0.0.1:{host.limited_at_rcpt} inet n - n - - smtpd -o smtpd_client_recipient_rate_limit={rate}
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
tlsmgr unix - - n - 1 tlsmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
trace unix - - n - 0 bounce
proxymap unix - - n - - proxymap
error unix - - n - - error
retry unix - - n - - error
lmtp unix - - n - - lmtp
anvil unix - - n - 1 anvil
scache unix - - n - 1 scache
postlog unix-dgram n - n - 1 postlogd
"""
_DOVECOT = """
base_dir = {home}/run
state_dir = {home}/state
log_path = {home}/dovecot.log
hostname = mail.{domain}
protocols = imap lmtp
listen = 127.0.0.1
default_internal_user = daemon
default_internal_group = daemon
default_login_user = nobody
first_valid_uid = 1
mail_uid = mail
mail_gid = mail
mail_location = maildir:{home}/boxes/%n
mail_plugins = quota
ssl_cert = <{home}/mail.pem
ssl_key = <{home}/mail.pem
auth_failure_delay = 0
passdb {{
  driver = passwd-file
  args = {home}/users
}}
userdb {{
  driver = passwd-file
  args = {home}/users
}}
plugin {{
  quota = maildir
}}
service auth {{
  unix_listener sasl {{
    mode = 0666
  }}
}}
service anvil {{
  unix_listener anvil-auth-penalty {{
    mode = 0
  }}
}}
service imap-login {{
  inet_listener imap {{
    port = {host.imap}
  }}
  inet_listener imaps {{
    port = {host.imaps}
  }}
}}
"""


@dataclass
class MailHost:
    """The directory and ports of the running servers. The `limited_*` SMTP ports enforce rate limits.

    The mailboxes are `box0` to `box19`, and `full`, which is over quota. Postfix rejects `unknown` and
    accepts all other names, which Dovecot bounces if they do not exist. Like some providers, Postfix replaces
    each Message-ID.
    """

    home: Path
    tls: ssl.SSLContext
    smtp: int = field(default_factory=free_port)
    limited_at_mail: int = field(default_factory=free_port)
    limited_at_rcpt: int = field(default_factory=free_port)
    imap: int = field(default_factory=free_port)
    imaps: int = field(default_factory=free_port)

    def unread(self, mailbox: str) -> list[bytes]:
        """Return the mails that no client has seen or changed."""
        return [path.read_bytes() for path in (self.home / "boxes" / mailbox / "new").glob("*")]

    def logs(self) -> str:
        return "".join(path.read_text() for path in (*self.home.glob("*.log"), *self.home.glob("data/log")))


@contextmanager
def running_mail_host() -> Iterator[MailHost]:
    programs = installed("mail-servers").resolve() / "usr"
    if os.geteuid() != 0:
        unavailable("root, to run Postfix")
    with ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="veltrix-mail-", dir="/tmp")))
        host = MailHost(home, certificate(home)[1])
        _configure(host)
        for port, command in (
            (host.imaps, f"/usr/sbin/dovecot -F -c {home}/dovecot.conf"),
            (host.smtp, f"/usr/lib/postfix/sbin/master -d -c {home}"),
        ):
            script = f'mount -t overlay overlay -o "lowerdir=$0:/usr" /usr && {command}'
            unshare = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]
            process = subprocess.Popen([*unshare, "sh", "-c", script, programs])
            stack.callback(process.wait)
            stack.callback(process.kill)
            while not listens("127.0.0.1", port):
                assert process.poll() is None, host.logs()
                time.sleep(POLL_S)
        yield host


def _configure(host: MailHost) -> None:
    home = host.home
    home.chmod(0o755)
    users = [f"box{number}@{DOMAIN}:{{PLAIN}}{PASSWORD}::::::" for number in range(20)]
    users.append(f"full@{DOMAIN}:::::::userdb_quota_rule=*:bytes=1")
    files = {
        name: text.format(home=home, host=host, domain=DOMAIN, rate=MAILS_PER_PERIOD)
        for name, text in (("main.cf", _MAIN), ("master.cf", _MASTER), ("dovecot.conf", _DOVECOT))
    }
    files["users"] = "\n".join(users)
    files["mailboxes"] = "!/^unknown@/ yes"
    files["headers"] = f"/^Message-ID:/ REPLACE Message-ID: <replaced@{DOMAIN}>"
    files["dynamicmaps.cf"] = ""
    for name, text in files.items():
        (home / name).write_text(text + "\n", "utf-8")
        os.utime(home / name, (1, 1))  # Postfix waits for files that were changed just now
    queues = ("incoming", "active", "deferred", "defer", "bounce", "trace", "private", "public", "pid")
    for name in ("boxes", "data", *(f"queue/{queue}" for queue in queues)):
        (home / name).mkdir(parents=True)
        shutil.chown(home / name, "mail" if name == "boxes" else "daemon")
