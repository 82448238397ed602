- ansible.builtin.import_playbook: install.yml

- ansible.builtin.import_playbook: first-start.yml

# Patroni needs its new user, and must accept certificates before the databases get new passwords.
# The first host keeps the checksums of the steps for the whole cluster, whichever host is the primary.
- name: Apply the changes that need no restart
  hosts: primary:standbys
  tasks:
    - name: Update etcd's users
      ansible.builtin.command: veltrix-host step update etcd-users create_etcd_users
      register: result
      changed_when: "'changed: ' in result.stdout"
      run_once: true
      delegate_to: "{{ groups.all | first }}"

    # The primary comes first, because the standbys reconnect to it.
    - name: Reload Patroni
      ansible.builtin.command: veltrix-host step update patroni reload_patroni
      register: result
      changed_when: "'changed: ' in result.stdout"
      throttle: 1

    - name: Update topics and databases
      ansible.builtin.command: veltrix-host step update databases prepare_databases
      register: result
      changed_when: "'changed: ' in result.stdout"
      run_once: true
      delegate_to: "{{ groups.all | first }}"

    - name: Start services that have failed
      ansible.builtin.command: veltrix-host step start_failed_services
      register: result
      changed_when: "'changed: ' in result.stdout"

    - name: Reload the load balancer
      ansible.builtin.command: veltrix-host step update haproxy reload_haproxy
      register: result
      changed_when: "'changed: ' in result.stdout"
      throttle: 1

- name: Restart the next host, if necessary
  hosts: standbys:primary
  serial: 1
  tasks:
    - name: Require redundancy, hand over, restart, and wait for redundancy
      ansible.builtin.command: veltrix-host step restart_safely
      register: result
      changed_when: "'changed: ' in result.stdout"

- name: Finish
  hosts: all
  tasks:
    - ansible.builtin.import_tasks: tasks/monitoring.yml

    - name: Check that the cluster is fit for production
      ansible.builtin.command: veltrix-host step check
      changed_when: false
      run_once: true
