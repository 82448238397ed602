"""Takes machines, disks and the backup's bucket away from the cluster of docs/operators/cluster.md.

Only limits differ from production: alerts take seconds, and PostgreSQL keeps a few segments of WAL.
"""

import asyncio
import json
import signal
import time
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.cluster.guide import PUBLIC_URL, blocks, install_programs, prepared_site
from tests.support.cluster.guide_sale import open_sale, set_up
from tests.support.cluster.machines import NAMES
from tests.support.cluster.releases import LAST_COMMIT, check_out
from tests.support.docs.server.debian import debian
from veltrix.lab.load.client import ClientError

pytestmark = [pytest.mark.slow, pytest.mark.timeout(5400)]

SHORT_LIMITS = (
    "import veltrix.domain.limits as limits; "
    "limits.PROBLEM_CHECK_INTERVAL_S = 10; limits.ALERT_INTERVAL_S = 3; limits.WAL_DROP_REPORTED_S = 30"
)
ENGINES = ("Kafka", "PostgreSQL", "etcd")
KEPT_SEGMENTS = 8
WAL_DROPPED = "WAL was dropped to protect the disk"
ARCHIVE_FAILS = "PostgreSQL cannot archive its WAL"


@pytest.fixture(scope="module")
def image(engine_tools):
    with (
        TemporaryDirectory(prefix="veltrix-test-image-", dir="/var/tmp") as path,
        debian(Path(path, "debian")) as image,
    ):
        install_programs(image, engine_tools)
        yield image


@pytest.fixture
async def site(image):
    (packages,) = image.glob("opt/veltrix/lib/*/site-packages")
    (packages / "short_limits.pth").write_text(SHORT_LIMITS)
    with TemporaryDirectory(prefix="veltrix-test-hosts-", dir="/var/tmp") as path:
        async with prepared_site(Path(path), image) as site:
            yield site


async def run(site, name, command):
    return await asyncio.to_thread(site.machines.run, name, command)


async def sql(site, name, statements):
    script = f"ssh {name} runuser -u postgres -- psql -qAt -v ON_ERROR_STOP=1 <<'END'\n{statements}\nEND"
    return (await site.shell(script)).strip()


async def primary_of(sale):
    async def find():
        for name in sale.site.machines.containers:
            query = "runuser -u postgres -- psql -Atc 'SELECT pg_is_in_recovery()'"
            if (await run(sale.site, name, query)).stdout == "f\n":
                return name
        return None

    return await sale.shop.poll_until(find, "no server became the primary")


async def keep_little_wal(site):
    await site.shell(
        "on_one veltrix-host patronictl edit-config --force "
        f"--pg wal_keep_size=32MB --pg max_slot_wal_keep_size={16 * KEPT_SEGMENTS}MB"
    )


async def write_until_wal_is_gone(sale):
    """Write WAL until the primary has neither its present segment nor a slot that asks for it."""
    site, primary = sale.site, await primary_of(sale)
    segment = await sql(site, primary, "SELECT pg_walfile_name(pg_current_wal_lsn())")
    for _ in range(KEPT_SEGMENTS + 3):
        await sql(site, primary, "SELECT pg_logical_emit_message(true, '', ''); SELECT pg_switch_wal()")

    async def is_gone():
        query = f"CHECKPOINT; SELECT name FROM pg_ls_waldir() WHERE length(name) = 24 AND name <= '{segment}'"
        return not await sql(site, primary, query)

    await sale.shop.poll_until(is_gone, "the primary did not delete its WAL")


async def wait_for_alerts(sale, status, subjects):
    """Wait until the operator's latest mail about each subject says "Problem" or "Resolved"."""

    def has_status(subject):
        statuses = [line.partition(":")[0] for line in sale.site.mailbox.alerts if subject in line]
        return statuses[-1:] == [status]

    try:
        await sale.until(lambda: all(map(has_status, subjects)), f"no mail said {status} for {subjects}")
    except ClientError as error:
        error.add_note("\n".join([*sale.site.mailbox.alerts[-30:], *sale.site.journals()]))
        raise


async def wait_for_redundancy(sale, name):
    await sale.until(
        lambda: sale.site.machines.run(name, "veltrix cluster may-stop").returncode == 0, "no host may stop"
    )


async def wait_until_doctor_allows_a_stop(sale):
    def allows_a_stop():
        result = sale.site.machines.run(NAMES[0], "veltrix doctor")
        return result.returncode == 0 and "one host may be stopped" in result.stdout

    await sale.until(allows_a_stop, "the doctor allowed no stop")


@asynccontextmanager
async def while_browsers_order(sale, name):
    """Let browsers order through a machine's load balancer. None may see an error page or lose an order."""
    has_ended = asyncio.Event()

    async def browse():
        options = (
            f"--browsers --registrants 10 --over 25 --api-key {sale.api_key} --timeout 120 --patience 120"
        )
        while not has_ended.is_set():
            await sale.site.shell(f"ssh {name} veltrix load {PUBLIC_URL} {options}")

    async with asyncio.TaskGroup() as browsers:
        browsers.create_task(browse())
        yield
        has_ended.set()


async def take_away_and_return(sale, name):
    """Return how many seconds the cluster had no primary, and how many the machine needed to rejoin."""
    site = sale.site
    other = next(other for other in NAMES if other != name)
    subjects = [f"{engine} lacks redundancy" for engine in ENGINES]
    async with sale.while_people_buy(at_once=1):
        left_s = time.monotonic()
        await asyncio.to_thread(site.machines.power_off, name)
        await primary_of(sale)
        failover_s = time.monotonic() - left_s
        async with while_browsers_order(sale, other):
            await write_until_wal_is_gone(sale)
            await wait_for_alerts(sale, "Problem", subjects)
            refusal = await run(site, other, "veltrix cluster may-stop")
            assert refusal.returncode == 1
            assert [subject for subject in subjects if subject not in refusal.stdout] == []
            booted_s = time.monotonic()
            await asyncio.to_thread(site.machines.boot, name)
            await wait_for_alerts(sale, "Resolved", subjects)
            await wait_for_redundancy(sale, other)
            rejoin_s = time.monotonic() - booted_s
    return round(failover_s), round(rejoin_s)


async def assert_backup_has_what_is_written_now(sale):
    """Follow the guide's test of the backup, which would stop at a gap in the archive."""
    site, primary = sale.site, await primary_of(sale)
    await sql(site, primary, "CREATE TABLE marker AS SELECT 'after the gap'")
    await site.shell(f"ssh {primary} runuser -u postgres -- pgbackrest --stanza=veltrix check")
    (script,) = blocks("Test the backup")
    assert "after the gap" in await site.shell(script.replace("\nEND", "\npsql -c 'TABLE marker'\nEND"))


async def test_each_machine_rejoins_by_itself_after_its_wal_is_gone(site, record_property):
    """The first machine to go has the primary, and the bucket never answers during its absence and return."""
    await set_up(site)
    sale = await open_sale(site)
    await keep_little_wal(site)
    first = await primary_of(sale)

    site.s3_server.send_signal(signal.SIGSTOP)
    await sql(site, first, "SELECT pg_logical_emit_message(true, '', ''); SELECT pg_switch_wal();" * 6)
    record_property(first, await take_away_and_return(sale, first))
    await wait_for_alerts(sale, "Problem", [ARCHIVE_FAILS, WAL_DROPPED])
    site.s3_server.send_signal(signal.SIGCONT)

    second = await primary_of(sale)
    (standby,) = set(NAMES) - {first, second}
    record_property(standby, await take_away_and_return(sale, standby))
    await wait_for_alerts(sale, "Resolved", [ARCHIVE_FAILS, WAL_DROPPED])
    record_property(second, await take_away_and_return(sale, second))

    await sale.assert_works()
    await assert_backup_has_what_is_written_now(sale)
    await wait_until_doctor_allows_a_stop(sale)


async def live_settings(site):
    """Return the settings of Patroni and of each PostgreSQL server, except those that depend on its role."""
    query = """SELECT json_object_agg(name, setting) FROM pg_settings
        WHERE name !~ '^(primary_|synchronous_standby_names|in_hot_standby|transaction_read_only)'"""
    shared = await site.shell("on_one veltrix-host etcdctl get --print-value-only /service/veltrix/config")
    timers = await site.shell("on_all 'systemctl is-active veltrix-upkeep.timer || true'")
    return [json.loads(shared), timers, *[json.loads(await sql(site, name, query)) for name in NAMES]]


async def update_from_last_release(site):
    """Update hosts with the last release's files and a changed setting."""
    own_setting = "on_one veltrix-host patronictl edit-config --force --pg max_wal_size=2GB"
    is_applied = "runuser -u postgres -- psql -c 'SHOW max_wal_size' | grep 2GB"
    await site.shell("cp -a cluster inputs")
    await asyncio.to_thread(site.machines.boot, *NAMES)
    await site.follow("Generate the files")
    await site.shell(f"""
        on_all veltrix-host start etcd postgres
        on_one veltrix-host call retry standbys_stream  # a standby that is starting misses a new setting
        {own_setting}
        on_all "veltrix-host call retry sh -c \\"{is_applied}\\""
    """)
    settings_of_new_cluster = await live_settings(site)
    await asyncio.to_thread(site.machines.destroy, *NAMES)
    await site.shell("rm -r cluster && mv inputs cluster")

    await asyncio.to_thread(site.machines.boot, *NAMES)
    source = check_out(LAST_COMMIT, site.machines.directory / "released") / "src"
    await site.shell(f"export PYTHONPATH={source}\n{''.join(blocks('Generate the files'))}")
    await site.follow("Start the engines")
    await site.shell(own_setting)
    await site.follow("Start the services")

    await site.follow("Generate the files")
    await site.shell("on_one veltrix-host prepare")
    await site.follow("Change settings or renew certificates")
    assert await live_settings(site) == settings_of_new_cluster


async def let_bucket_refuse(sale):
    site = sale.site
    await keep_little_wal(site)
    await site.shell("on_all sed -i s/the-secret-key/a-wrong-key/ /etc/pgbackrest.conf")
    await write_until_wal_is_gone(sale)
    await wait_for_alerts(sale, "Problem", [ARCHIVE_FAILS, WAL_DROPPED])
    await site.shell("on_all sed -i s/a-wrong-key/the-secret-key/ /etc/pgbackrest.conf")
    await wait_for_alerts(sale, "Resolved", [ARCHIVE_FAILS, WAL_DROPPED])
    await assert_backup_has_what_is_written_now(sale)


async def swap_in_small_empty_disks(sale):
    site, name = sale.site, NAMES[-1]
    units, directories = "veltrix-etcd veltrix-kafka", "/var/lib/veltrix-etcd /var/lib/veltrix-kafka"
    subjects = ["Kafka lacks redundancy", "etcd lacks redundancy", f"the disk of {name} is nearly full"]

    def metrics():
        return site.machines.run(name, "curl --silent localhost:8080/metrics").stdout

    async def restart_after(command):
        await site.shell(
            f"ssh {name} 'systemctl stop {units} && {command} && systemctl start --no-block {units}'"
        )

    await restart_after(f"for path in {directories}; do mount -t tmpfs -o size=500M empty $path; done")
    await wait_for_alerts(sale, "Problem", subjects)
    assert await site.shell(f"ssh {name} find {directories} -type f") == ""
    assert 'veltrix_storage_free_bytes{directory="etcd"} 5' in await asyncio.to_thread(metrics)
    await sale.until(
        lambda: 'veltrix_problems{kind="redundancy"} 2' in metrics(), "the metric did not show 2"
    )
    await restart_after(f"umount {directories}")
    await wait_for_alerts(sale, "Resolved", subjects)


async def test_updated_cluster_equals_a_new_one_and_reports_a_refusing_bucket_and_empty_disks(site):
    await update_from_last_release(site)
    sale = await open_sale(site)
    async with sale.while_people_buy(at_once=1):
        await let_bucket_refuse(sale)
        await swap_in_small_empty_disks(sale)
    await sale.assert_works()
    await wait_until_doctor_allows_a_stop(sale)
