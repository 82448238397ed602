- name: Start the cluster, if it is new
  hosts: all
  tasks:
    - name: End if the cluster exists
      ansible.builtin.meta: end_play
      when: not is_empty and unfinished[0] != "deploy"

    - name: Check the backups' repository
      ansible.builtin.command: veltrix-host step require_empty_repository
      changed_when: false
      when: is_empty
      run_once: true

    - name: Record the beginning
      ansible.builtin.copy:
        content: deploy
        dest: /var/lib/veltrix-host/unfinished
        mode: "0600"

    - name: Start the engines
      ansible.builtin.command: veltrix-host step start

    - name: Create etcd's users
      ansible.builtin.command: veltrix-host step update etcd-users create_etcd_users
      run_once: true

    - name: Create topics and databases
      ansible.builtin.command: veltrix-host step update databases prepare_databases
      run_once: true

    - name: Start the services, and make the first backup
      ansible.builtin.command: veltrix-host step serve

    - name: Wait for redundancy
      ansible.builtin.command: veltrix-host step await_redundancy
      changed_when: false
      run_once: true

    - ansible.builtin.import_tasks: tasks/finish.yml
