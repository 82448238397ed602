"""Dashboards as data: the queries of each panel, its good values, and the runbook for bad ones.

Only `grafana.py` depends on Grafana. It writes the files in deploy/grafana/dashboards with Grafana's SDK,
which only development needs.
"""

from __future__ import annotations

from typing import Final

from scripts.dashboards.engines import ENGINES
from scripts.dashboards.hot_event import HOT_EVENT
from scripts.dashboards.model import Board
from scripts.dashboards.money import MONEY
from scripts.dashboards.notification import NOTIFICATION
from scripts.dashboards.overview import OVERVIEW
from scripts.dashboards.processing import PROCESSING
from scripts.dashboards.registration import REGISTRATION

BOARDS: Final[tuple[Board, ...]] = (
    OVERVIEW,
    REGISTRATION,
    PROCESSING,
    NOTIFICATION,
    MONEY,
    ENGINES,
    HOT_EVENT,
)
