# Sets `state` for each host, and refuses an operation that does not fit the hosts.
- name: Inspect the hosts
  hosts: all
  vars:
    states: "{{ groups.all | map('extract', hostvars, 'state') }}"
  tasks:
    - name: Read the state
      ansible.builtin.script: >-
        files/inspect.sh {{ inventory_hostname }} {{ groups.all | difference([inventory_hostname]) | sort | join(' ') }}
      register: inspection
      changed_when: false

    - name: Keep the state
      ansible.builtin.set_fact:
        state: "{{ inspection.stdout | from_yaml }}"

    - name: Compare the hosts
      ansible.builtin.set_fact:
        is_empty: "{{ not states | map(attribute='has_data') is any }}"
        unfinished: "{{ (states | map(attribute='unfinished') | select | first | default('none')).split() }}"

    - name: Check for obstacles
      ansible.builtin.fail:
        msg: "{{ obstacle }}"
      vars:
        obstacle: "{{ lookup('template', 'obstacle.j2').split() | join(' ') }}"
      when: obstacle != "none"

    - name: Find the primary
      ansible.builtin.group_by:
        key: "{{ 'primary' if is_primary else 'standbys' }}"
      vars:
        is_primary: "{{ unfinished[1] == inventory_hostname if unfinished[0] == 'upgrade-debian' else state.is_primary }}"
      changed_when: false
