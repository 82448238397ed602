"""The plan of a local cluster and the configuration files generated from it. Nothing is started.

Engines are the external servers (Kafka, etcd, PostgreSQL); services are Veltrix's own processes.
"""

import json
import tomllib
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from veltrix.lab.cluster.launch import Launcher
from veltrix.lab.cluster.plan import Plan, Profile, free_ports, make_plan, with_ports
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.ops.setup.cluster_files import kafka
from veltrix.ops.setup.cluster_files.generator import Generator
from veltrix.ops.setup.cluster_files.monitoring import deploy_directory
from veltrix.ops.setup.cluster_files.topology import ENGINES, SERVICES, Kind

NO_ENGINES = Tools(Path("/nowhere"), search_system=False)


def small_plan() -> Plan:
    """Return a plan with one node of each kind."""
    return with_ports(
        make_plan(Profile.SMALL, hosts=0, identity="0a1b2c"), lambda count: range(20_000, 20_000 + count)
    )


def ha_plan() -> Plan:
    """Return a high-availability plan on three test hosts."""
    return make_plan(Profile.HA, 3, "10.77.9", "0a1b2c")


def test_profiles_have_expected_node_counts():
    assert {kind: len(small_plan().nodes_of(kind)) for kind in Kind} == dict.fromkeys(Kind, 1)
    plan = with_ports(make_plan(Profile.HA, hosts=0), free_ports)
    assert {kind: len(plan.nodes_of(kind)) for kind in ENGINES} == dict.fromkeys(ENGINES, 3)
    assert {kind: len(plan.nodes_of(kind)) for kind in SERVICES} == dict.fromkeys(SERVICES, 2)


def test_no_two_processes_of_an_address_have_the_same_port():
    for plan in (
        small_plan(),
        ha_plan(),
        with_ports(make_plan(Profile.HA, hosts=0), free_ports),
        make_plan(Profile.HA, 2, "10.77.9"),
    ):
        endpoints = [(node.address, port) for node in plan.nodes for port in node.ports.values()]
        assert len(endpoints) == len(set(endpoints))


def test_each_test_host_runs_one_node_of_every_kind():
    for host in ha_plan().hosts:
        assert [node.kind for node in ha_plan().nodes_matching(host.name)] == [*ENGINES, *SERVICES]


def test_plan_round_trips_through_file_and_unknown_format_is_refused(tmp_path: Path):
    for plan in (small_plan(), ha_plan()):
        plan.write(tmp_path / "cluster.json")
        assert Plan.read(tmp_path / "cluster.json") == plan
    (tmp_path / "cluster.json").write_text('{"format": 99}')
    with pytest.raises(ValueError, match="another version"):
        Plan.read(tmp_path / "cluster.json")


def test_name_selects_a_node_a_kind_a_host_or_all():
    plan = ha_plan()
    assert [node.name for node in plan.nodes_matching("kafka-2")] == ["kafka-2"]
    assert plan.nodes_matching("processing") == plan.nodes_of(Kind.PROCESSING)
    assert {node.host for node in plan.nodes_matching("host-3")} == {"host-3"}
    assert plan.nodes_matching("all") == list(plan.nodes)
    for unknown in ("", "kafka-4"):
        with pytest.raises(KeyError):
            plan.nodes_matching(unknown)
    with pytest.raises(KeyError):
        small_plan().nodes_matching("")


def test_broker_settings_require_majority_replication(tmp_path: Path):
    launcher = Launcher(ha_plan(), tmp_path, NO_ENGINES)
    launcher.write_configuration()
    files = [
        launcher.generator.kafka_files(node)["server.properties"] for node in ha_plan().nodes_of(Kind.KAFKA)
    ]
    configs = [dict(line.split("=", 1) for line in file.splitlines()) for file in files]
    assert {config["min.insync.replicas"] for config in configs} == {"2"}
    assert {config["default.replication.factor"] for config in configs} == {"3"}
    assert {config["unclean.leader.election.enable"] for config in configs} == {"false"}
    assert {config["replica.fetch.backoff.ms"] for config in configs} == {"100"}
    assert {config["controller.quorum.voters"] for config in configs} == {
        "1@10.77.9.1:9093,2@10.77.9.2:9093,3@10.77.9.3:9093"
    }
    broker = kafka.KafkaNode(id=1, host="127.0.0.1", port=9092, controller_port=9093, directory=tmp_path)
    single_broker = kafka.properties(broker, [broker])
    assert (single_broker["min.insync.replicas"], single_broker["default.replication.factor"]) == ("1", "1")


def test_patroni_uses_strict_quorum_commit_and_consistent_timeouts(tmp_path: Path):
    generator = Generator(
        ha_plan(), credentials=None, config_directory=lambda _: tmp_path, state_directory=lambda _: tmp_path
    )
    settings = json.loads(
        generator.patroni_files(ha_plan().nodes_of(Kind.POSTGRES)[0], tmp_path, {})["patroni.yml"]
    )
    dcs = settings["bootstrap"]["dcs"]
    assert (dcs["synchronous_mode"], dcs["synchronous_mode_strict"]) == ("quorum", True)
    assert dcs["ttl"] >= dcs["loop_wait"] + 2 * dcs["retry_timeout"]
    assert dcs["postgresql"]["parameters"]["synchronous_commit"] == "on"
    assert settings["etcd3"]["hosts"] == ["10.77.9.1:2379", "10.77.9.2:2379", "10.77.9.3:2379"]


def test_new_ha_cluster_uses_tls_but_existing_plaintext_cluster_does_not(tmp_path: Path):
    """The engines of a cluster created by an earlier release have stored their addresses without TLS."""
    assert (ha_plan().is_secured, small_plan().is_secured) == (True, False)
    ha_plan().write(file := tmp_path / "cluster.json")
    document = json.loads(file.read_text())
    del document["is_secured"]
    file.write_text(json.dumps(document))
    launcher = Launcher(Plan.read(file), tmp_path, NO_ENGINES)
    launcher.write_configuration()
    assert (launcher.config().kafka.security, launcher.access_commands()) == ("plaintext", [])


def test_each_service_gets_a_file_with_its_engines_and_its_own_role(tmp_path: Path):
    Launcher(ha_plan(), tmp_path, NO_ENGINES).write_configuration()
    roles = {}
    for node in ha_plan().nodes_of(*SERVICES):
        config = tomllib.loads((tmp_path / node.name / "veltrix.toml").read_text())
        assert config["kafka"]["bootstrap_servers"] == ha_plan().endpoints(Kind.KAFKA)
        assert (config["kafka"]["replication"], config["kafka"]["min_insync"]) == (3, 2)
        assert config["postgres"]["hosts"] == ha_plan().endpoints(Kind.POSTGRES)
        assert config["etcd"]["endpoints"] == ha_plan().endpoints(Kind.ETCD)
        listener = config["http" if node.kind is Kind.REGISTRATION else "operations"]
        assert f"{listener['host']}:{listener['port']}" == node.endpoint(*node.ports)
        roles[node.kind] = config["postgres"]["user"]
    assert roles == {
        Kind.PROCESSING: "veltrix_processing",
        Kind.TICKER: "veltrix_processing",
        Kind.NOTIFICATION: "veltrix_notification",
        Kind.REGISTRATION: "veltrix_registration",
    }


def test_missing_engine_error_names_engine_and_install_command():
    for find, engine in (
        (NO_ENGINES.kafka, "Kafka"),
        (NO_ENGINES.etcd, "etcd"),
        (NO_ENGINES.patroni, "Patroni"),
        (NO_ENGINES.postgres_programs, "PostgreSQL"),
    ):
        with pytest.raises(EngineMissing, match="make engines") as raised:
            find()
        assert raised.value.engine == engine


def test_numerically_highest_debian_postgres_version_is_used(tmp_path: Path, monkeypatch):
    for version in ("9", "15", "17"):
        (tmp_path / version / "bin").mkdir(parents=True)
        for program in ("initdb", "pg_ctl"):
            (tmp_path / version / "bin" / program).touch(mode=0o755)
    monkeypatch.setenv("PATH", "/nowhere")
    tools = Tools(Path("/nowhere"), debian=tmp_path)
    assert tools.postgres_programs() == tmp_path / "17" / "bin"


def test_plan_rejects_different_profile_or_host_count():
    plan = make_plan(Profile.HA, 3, "10.0.0")
    for profile, hosts in ((None, 0), ("ha", 0), (None, 3)):
        plan.check_matches(profile, hosts)
    for profile, hosts in (("small", 0), (None, 2)):
        with pytest.raises(ValueError, match="ha with 3 test hosts"):
            plan.check_matches(profile, hosts)


def test_engines_and_dashboards_are_found_in_the_checkout():
    """Without settings, engines come from `.engines` and dashboards from `deploy` of this checkout."""
    assert Tools.from_environment({}).engines_directory == (ROOT / ".engines").resolve()
    assert deploy_directory() == ROOT / "deploy"


def test_a_new_cluster_leaves_the_port_of_another_clusters_stopped_node_alone(monkeypatch):
    other_cluster = range(20_000, 20_012)
    stopped = other_cluster[9]
    monkeypatch.setattr("veltrix.lab.cluster.plan.PORTS", range(20_000, 20_200))
    monkeypatch.setattr(
        "veltrix.lab.cluster.plan._is_free", lambda port: port == stopped or port not in other_cluster
    )
    assert {port for _ in range(50) for port in free_ports(12)} == set(range(20_100, 20_112))
