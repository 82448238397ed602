"""Tests how the generated launcher changes Patroni's requests to etcd."""

from base64 import b64encode

from veltrix.app.failover import keys
from veltrix.ops.setup.cluster_files.generator import TEMPLATES


def sent(method, fields):
    launcher = {"__name__": "launcher", "call": lambda _client, _method, fields, _retry: fields}
    source = TEMPLATES.get_template("early-failover/run_patroni.py.j2").render(keys=keys)
    exec(source, launcher)
    return launcher["call_strictly"](None, method, fields)


def encoded(text):
    return b64encode(text.encode()).decode()


def writing(key):
    return {"compare": ["own"], "success": [{"request_put": {"key": encoded(key), "value": encoded("a")}}]}


def test_reads_are_linearizable():
    assert sent("/kv/range", {"serializable": True}) == {"serializable": False}


def test_deposed_node_can_neither_renew_nor_create_the_leader_key():
    renewal = sent("/kv/txn", writing(keys.LEADER) | {"failure": [{"request_txn": writing(keys.LEADER)}]})
    conditions = ["own", {"key": encoded(keys.DEPOSED + "a"), "target": "CREATE", "create_revision": "0"}]
    assert renewal["compare"] == renewal["failure"][0]["request_txn"]["compare"] == conditions


def test_other_transactions_are_unchanged():
    assert sent("/kv/txn", writing(keys.SYNC)) == writing(keys.SYNC)
