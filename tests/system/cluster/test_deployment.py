"""Sets up and maintains three machines over SSH, with the commands of docs/operators/cluster.md.

A fourth machine, the outsider, runs the ACME authority and tries the firewall. The buyers' waits are
recorded as properties of the test (`--junitxml`).
"""

import asyncio
import json
import os
import re
import signal
import subprocess
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.cluster.deployment import EMPTY_HOST, count_issued_certificates, deployable, lead_pebble_to
from tests.support.cluster.guide import PUBLIC_URL, blocks, install_programs, prepared_site
from tests.support.cluster.guide_sale import open_sale
from tests.support.cluster.machines import NAMES, OUTSIDER
from tests.support.cluster.mirror import GRAFANA_CALLS
from tests.support.cluster.paying_browsers import paying_browsers
from tests.support.cluster.releases import LAST_COMMIT, LAST_RELEASE, check_out
from tests.support.docs import pages
from tests.support.docs.server.debian import debian
from veltrix.ops.setup.cluster_files.passwords import DATABASE_ROLES, Passwords

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]

# The timers' jobs, such as the upkeep and the backup after a switchover, come and go.
DAEMONS = "haproxy veltrix-{etcd,kafka,postgres,failover,prometheus,alertmanager,grafana} 'veltrix@*'"
PROCESS_IDS = f"on_all \"systemctl show --property MainPID {DAEMONS} | grep '=[1-9]' | sort\""
PERMANENT_VALUES = """on_all 'sha256sum /etc/veltrix/master.key /etc/veltrix/ca.pem /etc/pgbackrest.conf
    grep -o "cluster-id [^ ]*" /usr/local/sbin/veltrix-host'"""


@pytest.fixture
def directory():
    """A temporary directory on disk, because `tmp_path` may be in memory."""
    with TemporaryDirectory(prefix="veltrix-test-hosts-", dir="/var/tmp") as path:
        yield Path(path)


def passwords_of(site):
    return Passwords.load(site.machines.directory / "cluster/secrets").by_purpose


async def run(site, name, command):
    return await asyncio.to_thread(site.machines.run, name, command)


async def refusal_of(site, command):
    return " ".join((await site.shell(f"! {command.strip()} 2>&1")).split())


def while_browsers_pay(sale, record, work):
    return paying_browsers(
        PUBLIC_URL, sale.shop, sale.api_key, sale.site.provider, lambda waits: record(work, str(waits))
    )


async def served_certificates(site, *ports, names=NAMES):
    """Return the serial numbers of the certificates that the machines present at these ports."""
    script = "".join(
        f"openssl s_client {'-starttls postgres' * (port == 5432)} localhost:{port} </dev/null |"
        " openssl x509 -noout -serial\n"
        for port in ports
    )
    serials = [serial for name in names for serial in (await run(site, name, script)).stdout.split()]
    assert len(serials) == len(ports) * len(names)
    return set(serials)


async def refuse_an_altered_download(site, mirror):
    (archive,) = mirror.files.glob("kafka/*/*.tgz")
    original = archive.read_bytes()
    archive.write_bytes(original + b"\0")
    try:
        assert "is not signed by a key" in await refusal_of(site, blocks("Deploy")[0])
    finally:
        archive.write_bytes(original)


async def deploy(site):
    await site.follow("Deploy")
    assert site.outputs[-1].count("data source answers") == len(NAMES)
    assert len(await served_certificates(site, 443)) == count_issued_certificates(site.machines) == 1


async def assert_second_run_changes_nothing(site):
    """The primary is not the host that prepared the cluster."""
    await site.shell(f"ssh {NAMES[0]} veltrix-host step hand_over_primary")
    process_ids = await site.shell(PROCESS_IDS)
    output = await site.shell("veltrix cluster deploy 2>&1")
    assert re.findall(r"changed=\d+", output) == ["changed=0"] * 3, output
    assert await site.shell(PROCESS_IDS) == process_ids


async def assert_outsider_reaches_only_public_ports(site):
    """A server at port 9999 shows that the firewall also covers IPv6, which the engines do not use."""
    for name in NAMES:
        server = "import socket, time; s = socket.create_server(('', 9999), family=10, dualstack_ipv6=True)"
        script = f"""systemd-run python3 -c "{server}; time.sleep(60)"
            until : </dev/tcp/::1/9999; do sleep 1; done; cat /proc/net/tcp*"""
        listening = re.findall(r":(\w{4}) 0+:0000 0A", (await run(site, name, script)).stdout)
        ports = {int(port, 16) for port in listening}
        assert ports > {2379, 5432, 9092, 9190, 9194, 9999}
        for address in (site.machines.hosts[name].address, site.machines.ipv6_address(name)):
            probes = (f"timeout 4 bash -c ': </dev/tcp/{address}/{port} && echo {port}' &" for port in ports)
            reached = (await run(site, OUTSIDER, " ".join([*probes, "wait"]))).stdout
            assert set(reached.split()) == {"22", "80", "443"}
    assert (await site.client.get(f"{PUBLIC_URL}/metrics")).status_code == 404


async def assert_monitoring_works(sale):
    """Each Prometheus scrapes all twelve processes, and the Alertmanagers know each other and send mail."""
    site, alert = sale.site, f"Trial{time.time_ns()}"

    def read(name, url):
        return json.loads(site.machines.run(name, f"curl --silent 'localhost:{url}'").stdout)

    def is_complete(name):
        processes = read(name, "9190/api/v1/query?query=up==1")["data"]["result"]
        return (len(processes), len(read(name, "9193/api/v2/status")["cluster"]["peers"])) == (12, 3)

    await sale.until(lambda: all(map(is_complete, NAMES)), "the monitoring is incomplete")
    page = await site.shell("on_one curl --fail localhost:9190/{user/graphs.html,classic/graph}")
    decisions = re.search(r"g0.expr=([^&]+)", page)[1]
    await sale.buy()
    await sale.until(
        lambda: read(NAMES[0], f"9190/api/v1/query?query={decisions}")["data"]["result"], "the graph is empty"
    )
    assert read(NAMES[0], "9190/api/v1/rules")["data"]["groups"]
    await site.shell(f"on_all amtool --alertmanager.url=http://localhost:9193 alert add {alert}")
    await sale.until(lambda: any(alert in line for line in site.mailbox.alerts), "no alert was mailed")


async def renew_public_certificate_without_the_first_host(site):
    """The first attempt fails, because the authority asks the host that is off."""
    (absent, *present), machines = NAMES, site.machines
    old = await served_certificates(site, 443)
    await asyncio.to_thread(machines.power_off, absent)
    late_clock = machines.root_of(present[0]) / "usr/local/bin/date"
    late_clock.write_text('#!/bin/sh\nexec /usr/bin/date --date "+4 years" "$@"\n')  # Pebble grants five
    late_clock.chmod(0o755)
    lead_pebble_to(machines, absent)
    assert (await run(site, present[0], "systemctl start veltrix-certificate")).returncode != 0
    assert await served_certificates(site, 443, names=present) == old
    lead_pebble_to(machines, present[1])
    assert "UNREACHABLE" in await refusal_of(site, "veltrix cluster patch")
    for name in present:
        await site.shell(f"ssh {name} systemctl start veltrix-certificate")
    late_clock.unlink()
    (new,) = await served_certificates(site, 443, names=present)
    assert new not in old


async def replace_the_first_host(sale, record):
    site = sale.site
    await asyncio.to_thread(site.machines.destroy, NAMES[0])
    await asyncio.to_thread(site.machines.boot, NAMES[0])
    assert f"veltrix cluster replace {NAMES[0]}" in await refusal_of(site, "veltrix cluster deploy")
    await sale.buy()
    async with while_browsers_pay(sale, record, "replace"):
        await site.follow("Replace a host")
    assert (len(await served_certificates(site, 443)), count_issued_certificates(site.machines)) == (1, 2)


async def run_commands_of_runbooks(site):
    commands = re.findall(r"`([^`]*(?:patronictl|etcdctl) [^`]+)`", pages.read(pages.DOCS / "runbooks.md"))
    for command in (*commands, "patronictl resume"):  # this fails unless the runbooks have paused Patroni
        await site.shell(f"on_one {command}")


async def refuse_work_without_redundancy(site):
    await site.shell(f"ssh {NAMES[-1]} systemctl stop veltrix-etcd")
    process_ids = await site.shell(PROCESS_IDS)
    assert "etcd lacks redundancy" in await refusal_of(site, "veltrix cluster patch")
    assert await site.shell(PROCESS_IDS) == process_ids
    await site.shell(f"ssh {NAMES[-1]} systemctl start veltrix-etcd")


async def renew_internal_certificates(sale, record):
    ports = (2379, 2380, 5432, 8008, 8443, 9092, 9093, 9194)
    old, public = await served_certificates(sale.site, *ports), await served_certificates(sale.site, 443)
    async with while_browsers_pay(sale, record, "renew-certificates"):
        await sale.site.follow("Renew the internal certificates")
    assert old.isdisjoint(await served_certificates(sale.site, *ports))
    assert await served_certificates(sale.site, 443) == public


async def kill_during_the_second_restart(site, command):
    process = await asyncio.create_subprocess_shell(
        command, stderr=subprocess.PIPE, start_new_session=True, **site.process_options
    )
    for _ in range(2):
        await process.stderr.readuntil(b"hand over, restart")
    await asyncio.sleep(10)
    os.killpg(process.pid, signal.SIGKILL)
    await process.communicate()


async def accepted_logins(site, passwords, patroni_user):
    tls = "--cacert /etc/veltrix/ca.pem --cert /etc/veltrix/postgres/tls.pem"
    curl = f"curl --fail {tls} https://{NAMES[0]}"
    logins = {
        role: f"PGPASSWORD={passwords[role]} psql -h localhost -U {role} postgres -c ''"
        for role in DATABASE_ROLES
    }
    logins["patroni_api"] = f"{curl}:8008/reload -X POST --user patroni:{passwords['patroni_api']}"
    for user, purpose in {"root": "root_etcd", patroni_user: "patroni_etcd"}.items():
        body = json.dumps({"name": user, "password": passwords[purpose]})
        logins[purpose] = f"{curl}:2379/v3/auth/authenticate --data '{body}'"
    return {purpose: (await run(site, NAMES[0], login)).returncode == 0 for purpose, login in logins.items()}


async def change_passwords(sale, record, *, is_interrupted):
    site = sale.site
    old, permanent = passwords_of(site), await site.shell(PERMANENT_VALUES)
    async with while_browsers_pay(sale, record, "change-passwords"):
        if is_interrupted:
            await kill_during_the_second_restart(site, "veltrix cluster change-passwords")
        await site.follow("Change the passwords")
    assert set((await accepted_logins(site, old, "patroni")).values()) == {False}
    assert set((await accepted_logins(site, passwords_of(site), "patroni-1")).values()) == {True}
    assert await site.shell(PERMANENT_VALUES) == permanent
    printed = "".join([*site.outputs, *[(await run(site, name, "journalctl")).stdout for name in NAMES]])
    secrets = [
        *old.values(),
        *passwords_of(site).values(),
        "the-secret-key",
        "account's password",
        "PRIVATE KEY",
    ]
    assert [secret for secret in secrets if secret in printed] == []


async def patch_and_reboot(sale, record, mirror):
    site, boot_ids = sale.site, "on_all cat /proc/sys/kernel/random/boot_id"
    old_boots = set((await site.shell(boot_ids)).split())
    mirror.publish_grafana(version=2)
    async with while_browsers_pay(sale, record, "patch"):
        await site.follow("Patch and reboot")
    assert old_boots.isdisjoint((await site.shell(boot_ids)).split())
    assert await site.shell("on_all dpkg-query --show grafana") == "grafana\t2\n" * 3
    password = (site.machines.directory / "cluster/grafana-password").read_text().strip()
    calls = (await run(site, NAMES[0], f"tail -n 2 {GRAFANA_CALLS}")).stdout.split()
    assert calls == ["cli", "127.0.0.1", password, password, "server", "127.0.0.1", password]


async def test_empty_hosts_become_a_cluster_that_sells_during_routine_work(
    directory, engine_tools, monkeypatch, record_property
):
    with debian(directory / "debian", "trixie", EMPTY_HOST) as image:
        async with (
            prepared_site(directory, image) as site,
            deployable(site, engine_tools, monkeypatch) as mirror,
        ):
            (directory / "cluster/public.pem").unlink()
            mirror.publish_grafana(version=1)
            await refuse_an_altered_download(site, mirror)
            await deploy(site)
            await assert_second_run_changes_nothing(site)
            sale = await open_sale(site)
            await assert_monitoring_works(sale)
            await change_passwords(sale, record_property, is_interrupted=True)
            await renew_public_certificate_without_the_first_host(site)
            await replace_the_first_host(sale, record_property)
            assert mirror.kafka_downloads == 2  # the altered one, and the one that was kept
            await run_commands_of_runbooks(site)
            await refuse_work_without_redundancy(site)
            await renew_internal_certificates(sale, record_property)
            await patch_and_reboot(sale, record_property, mirror)
            await assert_outsider_reaches_only_public_ports(site)
            await sale.assert_works()


async def set_up_release(site, checkout):
    await site.shell(f"export PYTHONPATH={checkout}/src\n{''.join(blocks('Generate the files'))}")
    await site.follow("Start the engines", "Start the services")
    assert LAST_RELEASE in await site.shell("on_one veltrix --version")


async def adopt_and_update(sale, record):
    """The mirror has no Grafana."""
    site, derived_values = sale.site, f"{PERMANENT_VALUES}; on_all sha256sum /etc/veltrix/passwords.toml"
    before = await site.shell(derived_values)
    async with while_browsers_pay(sale, record, "update"):
        await site.follow("Update Veltrix or its settings")
    assert "WARNING" in site.outputs[-1]
    assert await site.shell(derived_values) == before
    commands = await site.shell("on_all \"cat /proc/*/cmdline 2>/dev/null | tr '\\0' ' '\"")
    assert len(re.findall(r"/opt/veltrix-programs/\S+ /opt/veltrix/bin/veltrix run ", commands)) == 12


async def make_backup(site):
    await site.shell("on_all systemctl start veltrix-backup")
    (stanza,) = json.loads(await site.shell("on_one runuser -u postgres -- pgbackrest info --output=json"))
    return stanza["backup"][-1]["label"]


async def upgrade_to_debian_13(sale, record):
    site, began_s = sale.site, time.monotonic()
    await site.shell("on_one veltrix-host patronictl edit-config --force --pg max_wal_size=2GB")
    await site.shell(f"echo y | {blocks('Upgrade to Debian 13')[0]}")
    record("upgrade-debian", f"{time.monotonic() - began_s:.0f} s")
    query = "runuser -u postgres -- psql -At -c 'SHOW server_version_num' -c 'SHOW max_wal_size'"
    versions = await site.shell(f'on_all "cat /etc/debian_version; etcd --version | sed -n 1p; {query}"')
    assert re.fullmatch(r"(13\S+\netcd Version: 3\.5\S+\n17\d+\n2GB\n){3}", versions)
    assert "python3.11" not in await site.shell("on_all ls -l /opt /opt/veltrix-programs")
    await sale.assert_works()


async def restore(sale, backup, orders):
    """The restored archive ends with the upgrade, so later orders return without their personal data."""
    (commands,) = blocks("Restore PostgreSQL")
    output = await sale.site.shell(
        commands.replace(
            "veltrix-host restore-postgres", f"PGBACKREST_SET={backup} veltrix-host restore-postgres"
        )
    )
    await sale.site.follow("Start the services")
    sale.orders = [order for order in orders if order not in sale.erased]
    await sale.assert_sells()
    await assert_restore_named_all_unreadable_orders(sale.site, output)


async def assert_restore_named_all_unreadable_orders(site, output):
    unreadable = set(re.findall(r"reg_\w+", await refusal_of(site, "on_one veltrix vault check")))
    assert unreadable and unreadable <= set(re.findall(r"reg_\w+", output))
    assert "VERDICT FAIL: stored data cannot be decrypted;" in await refusal_of(site, "on_one veltrix audit")


async def test_manually_installed_cluster_is_adopted_and_upgraded_and_restores_its_old_backup(
    directory, engine_tools, monkeypatch, record_property
):
    checkout = check_out(LAST_COMMIT, directory / "released", ".")
    with debian(directory / "debian", "bookworm", EMPTY_HOST) as image:
        install_programs(image, engine_tools, checkout)
        async with (
            prepared_site(directory, image) as site,
            deployable(site, engine_tools, monkeypatch) as mirror,
        ):
            mirror.publish_python_packages("3.11")
            await set_up_release(site, checkout)
            sale = await open_sale(site)
            await asyncio.gather(*(sale.buy() for _ in range(3)))
            backup, orders = await make_backup(site), list(sale.orders)
            await adopt_and_update(sale, record_property)
            await assert_monitoring_works(sale)
            await upgrade_to_debian_13(sale, record_property)
            # Only now, so that the restored archive ends with the old passwords.
            await change_passwords(sale, record_property, is_interrupted=False)
            await restore(sale, backup, orders)
