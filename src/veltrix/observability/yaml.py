"""Writes YAML for Prometheus, Alertmanager and Grafana."""

from __future__ import annotations

import math
from collections.abc import Mapping

import msgspec


def to_yaml(value: Mapping[str, object]) -> str:
    """A YAML document. Long lines are not folded, and a text of several lines is written as a block."""
    import yaml  # a server starts without it

    class Dumper(yaml.SafeDumper):
        def represent_scalar(self, tag: str, value: str, style: str | None = None) -> yaml.ScalarNode:
            return super().represent_scalar(tag, value, "|" if "\n" in value else style)

    plain = msgspec.to_builtins(value)  # also copies repeated parts, which would become aliases
    return yaml.dump(plain, Dumper=Dumper, sort_keys=False, allow_unicode=True, width=math.inf)
