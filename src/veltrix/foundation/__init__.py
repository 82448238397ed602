"""What several features share: routing, request bodies, the path of a command, records, background jobs and
spreadsheets.

Nothing here imports a feature. To call one, declare a `Protocol`, as in `commands/feature_interfaces.py`.
"""
