"""What features share: routing, request bodies, the path of a command, records and background jobs.

Nothing here imports a feature. To call one, declare a `Protocol`, as in `commands/feature_interfaces.py`.
"""
