"""The model and the rules of a draw. Its arithmetic is in `draw_protocol.py`."""
