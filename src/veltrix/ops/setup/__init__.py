"""Sets up one server or a cluster.

`server` installs one machine. `cluster_files` generates the files of a cluster's hosts, and
`cluster_deployment` installs those files with Ansible.
"""
