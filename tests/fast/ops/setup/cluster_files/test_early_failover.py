"""Tests how the generated launcher changes Patroni's transactions, promotion and shutdown."""

from base64 import b64encode
from threading import Event
from unittest.mock import MagicMock, Mock

import pytest

from veltrix.app.failover import keys
from veltrix.ops.setup.cluster_files.generator import TEMPLATES
from veltrix.ops.setup.cluster_files.postgres import shared_settings


def launcher_with(**patroni):
    """Return the launcher's functions, with doubles for the names that it takes from Patroni."""
    launcher = {"__name__": "launcher", **patroni}
    template = TEMPLATES.get_template("early-failover/run_patroni.py.j2")
    exec(template.render(keys=keys, announcement_s=0), launcher)
    return launcher


def sent(method, fields):
    launcher = launcher_with(call=lambda _client, _method, fields, _retry: fields)
    return launcher["call_strictly"](None, method, fields)


def encoded(text):
    return b64encode(text.encode()).decode()


def writing(key):
    return {"compare": ["own"], "success": [{"request_put": {"key": encoded(key), "value": encoded("a")}}]}


def test_deposed_node_can_neither_renew_nor_create_the_leader_key():
    renewal = sent("/kv/txn", writing(keys.LEADER) | {"failure": [{"request_txn": writing(keys.LEADER)}]})
    conditions = ["own", {"key": encoded(keys.DEPOSED + "a"), "target": "CREATE", "create_revision": "0"}]
    assert renewal["compare"] == renewal["failure"][0]["request_txn"]["compare"] == conditions


def test_other_transactions_are_unchanged():
    assert sent("/kv/txn", writing(keys.SYNC)) == writing(keys.SYNC)


@pytest.mark.parametrize(
    ("action", "hook_result", "is_disarmed"),
    [("promote", None, True), ("promote", False, True), ("promote", True, False), ("restart", None, False)],
)
def test_watchdog_is_disarmed_without_etcd_only_if_a_promotion_can_no_longer_happen(
    action, hook_result, is_disarmed
):
    ha = MagicMock()
    ha._async_executor.scheduled_action = action
    ha._async_response.__enter__.return_value = Mock(result=hook_result, cancel=lambda: hook_result is None)
    launcher = launcher_with(handle_etcd_error=lambda _ha: "handled")
    assert launcher["abandon_promotion_and_handle"](ha) == "handled"
    assert ha.watchdog.disable.called == ha.state_handler.cancellable.cancel.called == is_disarmed


@pytest.mark.parametrize(("is_leader", "is_paused"), [(True, False), (True, True), (False, False)])
def test_only_a_primary_that_stops_its_server_announces_that_and_does_not_wait_for_etcd(is_leader, is_paused):
    has_stopped = Event()
    ha = Mock(is_leader=lambda: is_leader, is_paused=lambda: is_paused, touch_member=has_stopped.wait)
    launcher = launcher_with(shut_down=lambda _ha: has_stopped.set(), PostgresqlState=Mock())
    launcher["announce_and_shut_down"](ha)
    assert has_stopped.is_set()
    assert ha.state_handler.set_state.called == (is_leader and not is_paused)


def test_new_primary_keeps_the_wal_that_a_rewound_primary_replays():
    """That WAL begins at the last checkpoint, which is at most `max_wal_size` behind."""
    parameters = shared_settings()["postgresql"]["parameters"]
    assert parameters["wal_keep_size"] == parameters["max_wal_size"]
