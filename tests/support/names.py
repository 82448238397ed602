"""Loads the examples with which tests check that the Python and JavaScript code match people's names
alike.
"""

from __future__ import annotations

import json
from pathlib import Path

EXAMPLES = json.loads(Path(__file__).with_name("names.json").read_text("utf-8"))
