"""Examples of names that Python and JavaScript must compare alike."""

from __future__ import annotations

import json
from pathlib import Path

EXAMPLES = json.loads(Path(__file__).with_name("names.json").read_text("utf-8"))
