"""The state of a draw. Its rules are in `rules/draws`, and its arithmetic in `draw_protocol.py`."""
