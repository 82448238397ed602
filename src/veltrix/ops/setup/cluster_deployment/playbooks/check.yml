- ansible.builtin.import_playbook: inspect.yml

- name: Check the cluster
  hosts: all
  tasks:
    - name: Require redundancy
      ansible.builtin.command: veltrix-host step require_redundancy
      changed_when: false
      run_once: true
