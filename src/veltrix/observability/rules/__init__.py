"""Recording rules and alerts for Prometheus.

`make provisioning` writes them to deploy/, and `veltrix cluster up` loads the same rules.
"""
