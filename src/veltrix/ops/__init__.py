"""What operators do to an installation: set it up (`setup`), check it (`preflight`), and audit, back up,
move and restore its data.

The commands for this work are in `cli`.
"""
