"""`veltrix key` creates, lists and revokes API keys."""

import json
import re


def test_key_is_printed_once_listed_without_secret_and_revoked_by_id(run_in_process):
    created = run_in_process("key", "create", "--organizer", "acme", "--scope", "check-in", "--label", "door")
    assert created.returncode == 0, created.stderr
    (key,) = set(re.findall(r"vk_\S+_[\w-]+", created.stdout))
    assert f"curl -H 'Authorization: Bearer {key}'" in created.stdout
    assert "\x1b" not in created.stdout
    listed = run_in_process("key", "list")
    assert key not in listed.stdout
    (entry,) = json.loads(run_in_process("key", "list", "--json").stdout)
    assert (entry["organizer"], entry["scopes"], entry["label"]) == ("acme", ["check-in"], "door")
    assert entry["id"] in listed.stdout
    assert run_in_process("key", "revoke", key).returncode == 1
    assert run_in_process("key", "revoke", entry["id"]).returncode == 0
    repeated = run_in_process("key", "revoke", entry["id"])
    assert repeated.returncode == 1
    assert "Nothing revoked" in repeated.stderr
    assert json.loads(run_in_process("key", "list", "--json").stdout) == []


def test_key_create_prints_json_with_default_write_scope(run_in_process):
    created = json.loads(run_in_process("key", "create", "--organizer", "acme", "--json").stdout)
    assert created["scopes"] == ["write"]
    assert created["key"].startswith("vk_")
    assert created["id"].startswith("key_")
