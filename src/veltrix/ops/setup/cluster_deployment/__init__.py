"""Sets up and maintains a cluster's hosts with Ansible."""
