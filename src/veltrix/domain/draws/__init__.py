"""The state of a draw (ticket lottery). Its rules are in `rules/draws`, its arithmetic in `protocol.py`."""
