"""Recording rules and alerts for Prometheus.

`make provisioning` writes them to deploy/, and `veltrix cluster up` loads the same rules.

A new alert needs a runbook. In `tests/support/observability/alerting`, add a case that fires, a case that
nearly fires, and the alert's metrics on a healthy platform. If another alert causes the new one, add both to
`INHIBITIONS`. Panels are in `scripts/dashboards`; `make test-monitoring` runs all queries on a cluster.

The files are generated, because handwritten ones drift when a metric is renamed.
"""
