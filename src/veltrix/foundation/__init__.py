"""What features share: routing, request bodies, the path of a command, records, background jobs,
spreadsheets, and the prediction of an on-sale's load (`planning`).

Nothing here imports a feature. To call one, declare a `Protocol`, as in `commands/feature_interfaces.py`.
"""
