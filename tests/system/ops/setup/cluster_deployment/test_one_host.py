"""Tests the playbooks' tasks and the generated units on one container, which reaches only this machine.

Ansible logs in as a user with sudo. Grafana, Kafka and the services are stand-ins; test_deployment.py runs a
whole cluster.
"""

import json
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.cluster.deployment import EMPTY_HOST
from tests.support.cluster.guide import PUBLIC_NAME, blocks, write_inputs
from tests.support.cluster.machines import OUTSIDER, PROVIDERS, Machines
from tests.support.cluster.mirror import GRAFANA, MIRROR_URL, Mirror
from tests.support.docs.server.debian import debian, install
from veltrix.ops.setup.cluster_deployment.deployment import PLAYBOOKS, Deployment
from veltrix.ops.setup.cluster_files.credentials import Tls
from veltrix.ops.setup.cluster_files.hosts import open_credentials, write_archives
from veltrix.ops.setup.cluster_files.inputs import read_inputs
from veltrix.ops.setup.cluster_files.private_files import write_private
from veltrix.ops.setup.cluster_files.public_certificate import create_acme_account

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

NAMES = ("x.test", "y.test", "z.test")
INSTALLATION = """
    apt-get install --yes --no-install-recommends curl etcd-client etcd-server gpg haproxy \\
        pebble python3 sudo uacme
    apt-get install --yes --no-install-recommends --download-only cloud-init
    systemctl mask etcd
    useradd --create-home --shell /bin/bash admin
    for name in grafana processing registration ticker notification; do useradd --system veltrix-$name; done
"""
CLOUD_INIT = {
    "etc/cloud/cloud.cfg.d/99-tests.cfg": (
        "datasource_list: [NoCloud]\nnetwork: {config: disabled}\nssh_deletekeys: false\n"
        "cloud_config_modules: []\ncloud_final_modules: []\n"
    ),
    "var/lib/cloud/seed/nocloud/meta-data": "instance-id: test\nlocal-hostname: machine\n",
    "var/lib/cloud/seed/nocloud/user-data": "#cloud-config\nmanage_etc_hosts: true\n",
}
SERVICE = """#!/usr/bin/python3 -u
import http.server, os, signal, socket, sys

def stop(*_):
    print("stops", sys.argv[2])
    sys.exit()

signal.signal(signal.SIGTERM, stop)
socket.create_connection(("127.0.0.1", 9092)).close()
server = http.server.HTTPServer(("127.0.0.1", 8080 * (sys.argv[2] == "registration")), type(
    "Handler", (http.server.BaseHTTPRequestHandler,), {"do_GET": lambda self: self.send_error(200)}
))
print("starts", sys.argv[2])
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
server.serve_forever()
"""


class Host:
    """The first host of a cluster, with its generated files. The other names also lead to this host."""

    def __init__(self, machines):
        self.machines, self.directory = machines, machines.directory
        self.root = machines.root_of(OUTSIDER)
        self.mirror = Mirror(self.directory / "mirror")
        self.cluster = write_inputs(self.directory / "cluster")
        settings = f'ssh_user = "admin"\nacme_url = "https://{NAMES[0]}:14000/dir"\n{self.mirror.settings()}'
        (self.cluster / "deployment.toml").write_text(settings)
        self.inputs = read_inputs(self.cluster, NAMES)
        credentials = open_credentials(self.cluster)
        create_acme_account(credentials.directory)
        write_private(self.directory, credentials.issue("providers", PROVIDERS))
        self.ssh_options = (
            f"-F none -i {self.directory}/key -o HostName={machines.hosts[OUTSIDER].address} "
            f"-o UserKnownHostsFile={self.directory}/known -o StrictHostKeyChecking=accept-new"
        )

    def set_up(self):
        subprocess.run(["ssh-keygen", "-qt", "ed25519", "-N", "", "-f", self.directory / "key"], check=True)
        self.machines.trust("cluster", (self.directory / "ca.pem").read_text())
        self.machines.files |= CLOUD_INIT | {
            "home/admin/.ssh/authorized_keys": (self.directory / "key.pub").read_text(),
            "etc/sudoers.d/admin": "admin ALL=(ALL) NOPASSWD: ALL\n",
            "opt/veltrix/bin/veltrix": SERVICE,
            "usr/share/grafana/bin/grafana": GRAFANA,
        }
        self.machines.boot(OUTSIDER)
        shutil.copy(write_archives(self.cluster, self.inputs)[0], self.root / "files.tar")
        self.run(f"""
            echo 127.0.0.1 {" ".join(NAMES)} >>/etc/hosts
            umask 022; tar --extract --touch --file /files.tar --directory /
            chmod 755 /opt/veltrix/bin/veltrix /usr/share/grafana/bin/grafana
            cp /etc/veltrix/haproxy/{{placeholder,acme}}.pem
            systemctl daemon-reload; systemctl restart haproxy
        """)

    def run(self, script):
        result = self.machines.run(OUTSIDER, f"set -e; exec 2>&1\n{script}")
        assert result.returncode == 0, result.stdout + self.machines.run(OUTSIDER, "journalctl -n 30").stdout
        return result.stdout

    def reboot(self):
        self.machines.power_off(OUTSIDER)
        self.machines.boot(OUTSIDER)

    def play(self, tasks, **variables):
        """Run a file of tasks after the inspection's script, and return the output."""
        deployment = Deployment(self.cluster, self.inputs, self.cluster / "package/veltrix.whl")
        state = self.run(f"set +e -- {' '.join(NAMES)}\n{(PLAYBOOKS / 'files/inspect.sh').read_text()}")
        variables = (
            deployment._variables()
            | {"inspection": state, "state": "{{ inspection | from_yaml }}"}
            | variables
        )
        playbook = shutil.copytree(PLAYBOOKS, self.directory / "playbooks", dirs_exist_ok=True) / "test.yml"
        steps = [{"import_tasks": f"tasks/{tasks}.yml"}]
        playbook.write_text(json.dumps([{"hosts": NAMES[0], "vars": variables, "tasks": steps}]))
        options = [f"--inventory={','.join(NAMES)}", f"--ssh-extra-args={self.ssh_options} -S none"]
        result = subprocess.run(
            [sys.executable, "-m", "ansible", "playbook", *options, playbook],
            env={"HOME": self.directory, "LANG": "C.UTF-8", "ANSIBLE_CONFIG": PLAYBOOKS / "ansible.cfg"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return " ".join(result.stdout.split())


@pytest.fixture(scope="module")
def image():
    with (
        TemporaryDirectory(prefix="veltrix-test-image-", dir="/var/tmp") as directory,
        debian(Path(directory, "debian"), "trixie", EMPTY_HOST) as image,
    ):
        install(image, INSTALLATION)
        yield image


@pytest.fixture
def host(image):
    with (
        TemporaryDirectory(prefix="veltrix-test-host-", dir="/var/tmp") as directory,
        Machines(Path(directory), image) as machines,
    ):
        host = Host(machines)
        host.set_up()
        yield host


def test_services_start_in_order_after_kafka_and_registration_is_drained_first(host):
    log = host.run("""
        mkdir /etc/systemd/system/veltrix-kafka.service.d
        printf '%s\\n' [Service] User= ExecStart= \\
            "ExecStart=sh -c 'sleep 5; exec python3 -m http.server 9092'" \\
            >/etc/systemd/system/veltrix-kafka.service.d/stand-in.conf
        systemctl daemon-reload; systemctl start veltrix-kafka
        veltrix-host call start_services
        until journalctl --unit haproxy | grep -q 'ready/y.test is UP'; do sleep 1; done
        veltrix-host call stop_services
        journalctl --sync; journalctl --output cat
    """)
    steps = (
        *("starts processing", "starts registration", "starts notification", "stops notification"),
        *("ready/x.test is going DOWN for maintenance", "ready/y.test is DOWN", "stops registration"),
        *("ready/x.test is UP/READY", "stops processing"),
    )
    assert re.search(".*".join(steps), log, re.DOTALL), log

    states = host.run("""
        veltrix-host call start_services
        veltrix-host call eval '
            hand_over_primary() { systemctl is-active veltrix@processing; }; drain' || echo "no switchover"
        systemctl is-active veltrix@processing
    """)
    assert states.splitlines() == ["inactive", "no switchover", "active"]


def test_names_survive_a_reboot_under_cloud_init(host):
    """cloud-init is installed only here, where it has no route to the outside."""
    host.run(
        "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends --no-download cloud-init"
    )
    host.reboot()
    assert ".test" not in host.run("cat /etc/hosts")

    host.run("echo '127.0.0.7 x.test y.test\n127.0.0.8 z z.test # ours' >>/etc/hosts")
    host.play("names")
    host.run("sed -i s/127.0.0.8/127.0.0.9/ /etc/hosts")  # a host is replaced
    host.play("names")
    host.reboot()
    assert "# ours" not in host.run("cat /etc/hosts")
    assert host.run(f"getent hosts {' '.join(NAMES)}").split()[::2] == ["127.0.0.7", "127.0.0.7", "127.0.0.9"]
    assert "changed=0" in host.play("names")


def test_functions_of_the_guide_run_as_root_through_sudo(host):
    functions = blocks("Run commands on the hosts")[0].replace("SSH_USER=root", "SSH_USER=admin")
    script = f"""{functions}
        ssh() {{ command ssh {host.ssh_options} "$@"; }}
        on_all 'for file in /etc/veltrix/master.*; do
            test -r $file && echo "read"; done' </dev/null
        on_one NAME=value printenv NAME </dev/null
        on_one runuser -u etcd -- bash -e <<<whoami
    """
    assert subprocess.check_output(["bash", "-ec", script], text=True).split() == [
        *["read"] * 3,
        "value",
        "etcd",
    ]


def test_kafka_outlasts_a_broken_download_and_is_installed_again_without_its_mirror(host):
    jar = f"kafka_2.13-{host.inputs.deployment.kafka_version}.jar"
    write_private(host.directory / "jars", {jar: "classes"})
    host.mirror.publish_kafka(host.directory / "jars")
    host.mirror.broken_downloads = 1
    with host.mirror.serving(host.machines.gateway, Tls.in_directory(host.directory), debian_url=None):
        host.play("kafka", kafka_urls=[f"{MIRROR_URL}/only-current-releases", f"{MIRROR_URL}/kafka"])
    host.run("veltrix-host call switch_program kafka")
    assert "changed=0" in host.play("kafka")

    shutil.rmtree(host.cluster / "package")  # 1.1.0 kept no archive
    host.play("kafka")
    host.run("rm -r /opt/kafka* /opt/veltrix-programs")
    host.play("kafka")
    assert host.run(f"cat /opt/kafka.next/libs/{jar}") == "classes"


def test_data_source_of_grafana_is_reported_and_fails_nothing(host):
    host.run("systemctl start veltrix-grafana")
    assert "data source answers" in host.play("grafana")
    host.run("""
        sed -i /PREINSTALL_AUTO_UPDATE/d /etc/systemd/system/veltrix-grafana.service
        systemctl daemon-reload; systemctl restart veltrix-grafana
    """)
    assert re.search("WARNING: .* does not answer .*404", host.play("grafana"))


def test_wrong_name_stays_within_the_limits_of_lets_encrypt(host):
    def orders_after(script):
        return host.run(f"set +e; {script}; journalctl --sync; journalctl --unit pebble").count("Added order")

    def set_attempts(count, hours_ago):
        host.run(f"veltrix-host etcdctl put {key} '{f'{int(time.time()) - hours_ago * 3600} ' * count}'")

    key, identity = f"/certificate-attempts/{PUBLIC_NAME}", "/etc/veltrix/etcd/tls.pem"
    settings = {"listenAddress": ":14000", "httpPort": 80, "certificate": identity, "privateKey": identity}
    (host.root / "pebble.json").write_text(json.dumps({"pebble": settings}))
    await_pebble, timer = (
        "until : </dev/tcp/localhost/14000; do sleep 1; done",
        "systemctl start veltrix-certificate",
    )
    host.run(f"""
        sed -i /{PUBLIC_NAME}/d /etc/hosts
        echo ETCD_INITIAL_CLUSTER=etcd-1=https://x.test:2380 >/etc/veltrix/etcd/replacement.env
        veltrix-host start etcd
        systemd-run --unit pebble -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 \\
            pebble -config /pebble.json
        {await_pebble}
    """)
    assert orders_after(f"veltrix-host step start_renewal; {timer}; {timer}") == 2
    host.run("systemctl is-enabled veltrix-certificate.timer; systemctl stop veltrix-certificate.timer")
    assert orders_after("for _ in 1 2 3 4; do veltrix-host public-certificate; done") == 5
    set_attempts(25, hours_ago=23)
    assert orders_after(timer) == 5
    set_attempts(25, hours_ago=24)
    assert orders_after(timer) == 6

    host.run(f"echo 127.0.0.1 {PUBLIC_NAME} >>/etc/hosts; systemctl restart pebble; {await_pebble}")
    assert "changed: the public certificate" in host.run("veltrix-host step start_renewal")
    assert key not in host.run(f"veltrix-host etcdctl get {key}")
