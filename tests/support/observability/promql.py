"""Checks that a PromQL expression uses only metrics and labels that exist."""

from __future__ import annotations

import re
from collections.abc import Iterator

from veltrix.observability.catalogue import CATALOGUE, Type
from veltrix.observability.rules.alerts import recordings

# Labels that Prometheus adds to every scraped series and alert in our configuration.
TARGET_LABELS = frozenset({"job", "instance", "service"})
BUILT_IN_SERIES = {"up": TARGET_LABELS, "ALERTS": TARGET_LABELS | {"alertname", "alertstate", "severity"}}
_SELECTOR = re.compile(r"\b([a-zA-Z_:][a-zA-Z0-9_:]*)\s*\{([^}]*)\}")
_NAME = re.compile(r"\b((?:veltrix|process)[a-z0-9_]*(?::[a-zA-Z0-9_:]+)?|up|ALERTS)\b")
_LABEL = re.compile(r"([a-zA-Z_]\w*)\s*(?:=~|!~|!=|=)")
_GROUPING = re.compile(r"\b(?:by|on|without|ignoring)\s*\(([^)]*)\)")
_STRING = re.compile(r'"(?:[^"\\]|\\.)*"')


def exposed() -> dict[str, frozenset[str]]:
    """Map each known series name to its labels."""
    known = dict(BUILT_IN_SERIES)
    for metric in CATALOGUE:
        labels = frozenset(metric.labels) | TARGET_LABELS
        if metric.type is Type.HISTOGRAM:
            known |= {f"{metric.name}_sum": labels, f"{metric.name}_count": labels}
            known[f"{metric.name}_bucket"] = labels | {"le"}
        else:
            known[metric.exposed] = labels
    return known | {rule.record: frozenset(rule.labels) for rule in recordings()}


def unknown_names(expr: str) -> Iterator[str]:
    """Yield a message for each unknown metric or label."""
    known = exposed()
    without_strings = _STRING.sub('""', expr)
    used_names = set(_NAME.findall(without_strings))
    for name in sorted(used_names - known.keys()):
        yield f"nothing exposes {name}"
    for name, label_list in _SELECTOR.findall(without_strings):
        for label in _LABEL.findall(label_list):
            if name in known and label not in known[name]:
                yield f"{name} has no label {label}"
    known_labels = frozenset().union(*(known[name] for name in used_names if name in known))
    for label_list in _GROUPING.findall(without_strings):
        for label in filter(None, (part.strip() for part in label_list.split(","))):
            if label not in known_labels:
                yield f"nothing here has the label {label}"
