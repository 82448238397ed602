"""What Veltrix reports about itself: logs, metrics, traces, diagnoses and alert rules.

Services use these modules, not the libraries behind them. The dashboards are defined in `scripts/dashboards`.
"""
