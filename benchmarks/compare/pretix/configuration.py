"""The configuration files of pretix and its nginx, which follow pretix's guide for a manual installation."""

import os
from pathlib import Path
from typing import NamedTuple

from benchmarks.compare.pretix import database
from benchmarks.compare.shop import SENDER
from veltrix.app.process import raise_file_limit
from veltrix.lab.cluster.plan import LOOPBACK

BACKLOG = 4096
TIMEOUT_S = 1800
"""nginx and gunicorn wait this long, so that a slow response does not become an error page."""


class Ports(NamedTuple):
    nginx: int
    gunicorn: int
    postgres: int
    redis: int
    smtp: int


def pretix(home: Path, ports: Ports) -> str:
    redis = f"redis://{LOOPBACK}:{ports.redis}"
    return f"""\
[pretix]
url=http://{LOOPBACK}:{ports.nginx}
datadir={home}/data
trust_x_forwarded_for=on
ecb_rates=off
[database]
backend=postgresql
name={database.NAME}
user={database.USER}
host={LOOPBACK}
port={ports.postgres}
[mail]
from={SENDER}
host={LOOPBACK}
port={ports.smtp}
[redis]
location={redis}/0
sessions=true
[celery]
backend={redis}/1
broker={redis}/2
"""


def nginx(home: Path, ports: Ports, static_files: Path) -> str:
    """Return a configuration in which nginx serves the static files, without TLS and without a log."""
    user = "" if os.geteuid() else "user root;"  # or else its workers may not use the directory
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    temporary = " ".join(f"{kind}_temp_path {home}/nginx-{kind};" for kind in kinds)
    return f"""\
daemon off; {user} pid {home}/nginx.pid; error_log stderr; worker_processes auto;
events {{ worker_connections {min(raise_file_limit() or 20_000, 20_000)}; }}
http {{
    access_log off; sendfile on; {temporary}
    server {{
        listen {LOOPBACK}:{ports.nginx} backlog={BACKLOG};
        location / {{
            proxy_pass http://{LOOPBACK}:{ports.gunicorn};
            proxy_set_header Host $http_host;
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_read_timeout {TIMEOUT_S}s;
        }}
        location /static/ {{ alias {static_files}/; expires 365d; }}
    }}
}}
"""
