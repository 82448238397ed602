- ansible.builtin.import_playbook: inspect.yml

- name: Install the new host
  hosts: "{{ new_host }}"
  tasks:
    - ansible.builtin.import_tasks: tasks/programs.yml

    - ansible.builtin.import_tasks: tasks/archive.yml

    - name: Record the beginning
      ansible.builtin.copy:
        content: replace {{ new_host }}
        dest: /var/lib/veltrix-host/unfinished
        mode: "0600"

- name: Admit the new host's address
  hosts: all
  tasks:
    - ansible.builtin.import_tasks: tasks/network.yml

- name: Join the cluster
  hosts: "{{ new_host }}"
  tasks:
    - name: Start the engines
      ansible.builtin.command: veltrix-host step join_once

    - name: Start the services
      ansible.builtin.command: veltrix-host step serve

- name: Finish
  hosts: all
  tasks:
    - name: Reload the load balancer
      ansible.builtin.command: veltrix-host step update haproxy reload_haproxy
      register: result
      changed_when: "'changed: ' in result.stdout"
      throttle: 1

    - name: Wait for redundancy
      ansible.builtin.command: veltrix-host step await_redundancy
      changed_when: false
      run_once: true

    - ansible.builtin.import_tasks: tasks/finish.yml

    - ansible.builtin.import_tasks: tasks/monitoring.yml
