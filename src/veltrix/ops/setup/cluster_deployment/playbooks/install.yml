- ansible.builtin.import_playbook: inspect.yml

- name: Install programs and files
  hosts: all
  tasks:
    - ansible.builtin.import_tasks: tasks/programs.yml

    - ansible.builtin.import_tasks: tasks/archive.yml

    - ansible.builtin.import_tasks: tasks/network.yml
