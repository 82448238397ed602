- ansible.builtin.import_playbook: inspect.yml

- name: Upgrade to Debian 13
  hosts: all
  tasks:
    - name: End if there is nothing to do
      ansible.builtin.meta: end_play
      when: state.system == "debian 13" and unfinished[0] == "none"

    - name: Prepare while sales go on
      when: unfinished[0] == "none"
      block:
        - name: Download Debian 13
          ansible.builtin.command: veltrix-host step download_debian_13

        - name: Make a backup
          ansible.builtin.command: veltrix-host step systemctl start veltrix-backup

        - name: Require redundancy
          ansible.builtin.command: veltrix-host step require_redundancy
          changed_when: false
          run_once: true

    - name: Record the beginning
      ansible.builtin.copy:
        content: upgrade-debian {{ groups.primary | first }}
        dest: /var/lib/veltrix-host/unfinished
        mode: "0600"

    - name: Stop the services
      ansible.builtin.command: veltrix-host step stop

    - name: Stop the standbys
      ansible.builtin.command: veltrix-host step stop_standby {{ groups.primary | first }}
      when: inventory_hostname in groups.standbys

    - name: Stop the primary
      ansible.builtin.command: veltrix-host step systemctl disable --now veltrix-postgres
      when: inventory_hostname in groups.primary

    # This replaces the Python that Ansible's modules run on.
    - name: Install Debian 13
      ansible.builtin.raw: veltrix-host step install_debian_13

    - ansible.builtin.import_tasks: tasks/programs.yml

    - name: Switch to the new programs
      ansible.builtin.command: veltrix-host step activate_files

    - ansible.builtin.import_tasks: tasks/names.yml

    - name: Reboot
      ansible.builtin.reboot:

    - name: Convert the primary's data
      ansible.builtin.command: veltrix-host step convert_data
      when: inventory_hostname in groups.primary

    - name: Start etcd and Kafka
      ansible.builtin.command: veltrix-host step start etcd kafka

    - name: Start the primary
      ansible.builtin.command: veltrix-host step start_as_primary
      when: inventory_hostname in groups.primary

    - name: Copy the data to the standbys
      ansible.builtin.command: veltrix-host step start_as_standby
      when: inventory_hostname in groups.standbys

    - name: Wait for redundancy
      ansible.builtin.command: veltrix-host step await_redundancy
      changed_when: false
      run_once: true

    - name: Start the services, and make a backup
      ansible.builtin.command: veltrix-host step serve

    - name: Delete the downloads, and the programs for Debian 12
      ansible.builtin.command: veltrix-host step delete_debian_12_programs

    - ansible.builtin.import_tasks: tasks/finish.yml
