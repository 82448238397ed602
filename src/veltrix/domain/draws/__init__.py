"""The state of a draw. Its rules are in `rules/draws`, and its arithmetic in `draws/protocol.py`."""
