- ansible.builtin.import_playbook: check.yml

- name: Prepare the patches
  hosts: all
  tasks:
    - ansible.builtin.import_tasks: tasks/names.yml

    - name: Download the patches
      ansible.builtin.command: veltrix-host step download_patches

- name: Patch the next host
  hosts: standbys:primary
  serial: 1
  tasks:
    - name: Require redundancy, hand over, and patch
      ansible.builtin.command: veltrix-host step patch_host

    - name: Reboot
      ansible.builtin.reboot:

    - name: Wait for redundancy
      ansible.builtin.command: veltrix-host step await_redundancy
      changed_when: false

    - name: Wait for the services
      ansible.builtin.command: veltrix-host step start_services
      changed_when: false
