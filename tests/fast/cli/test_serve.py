"""`veltrix serve`, `key` and `audit` as real processes on a real data directory."""

import json
import re


def test_keys_are_made_listed_and_revoked(here):
    """The key is printed once; the list shows what it is for, not the key; revoking works once."""
    made = here("key", "create", "--organizer", "acme", "--scope", "check-in", "--label", "door")
    assert made.returncode == 0, made.stderr
    (key,) = set(re.findall(r"vk_\S+_[\w-]+", made.stdout))
    assert f"curl -H 'Authorization: Bearer {key}'" in made.stdout
    assert "\x1b" not in made.stdout
    listed = here("key", "list")
    assert key not in listed.stdout
    (entry,) = json.loads(here("key", "list", "--json").stdout)
    assert (entry["organizer"], entry["scopes"], entry["label"]) == ("acme", ["check-in"], "door")
    assert entry["id"] in listed.stdout
    assert here("key", "revoke", key).returncode == 1
    assert here("key", "revoke", entry["id"]).returncode == 0
    again = here("key", "revoke", entry["id"])
    assert again.returncode == 1
    assert "Nothing revoked" in again.stderr
    assert json.loads(here("key", "list", "--json").stdout) == []


def test_keys_as_json(here):
    """For scripts: the key and what it may do; `write` when nothing is asked for."""
    made = json.loads(here("key", "create", "--organizer", "acme", "--json").stdout)
    assert made["scopes"] == ["write"]
    assert made["key"].startswith("vk_")
    assert made["id"].startswith("key_")
