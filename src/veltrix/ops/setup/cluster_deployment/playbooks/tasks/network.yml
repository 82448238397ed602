- ansible.builtin.import_tasks: names.yml

- name: Write the firewall's rules
  ansible.builtin.template:
    src: firewall.nft.j2
    dest: /etc/veltrix/firewall.nft
    mode: "0644"
    validate: nft --check --file %s

# A host's own name often resolves to its loopback address.
- name: Write the address that the other hosts know
  ansible.builtin.copy:
    content: "ADDRESS={{ hostvars[state.addresses | first].state.addresses[inventory_hostname] | first }}\n"
    dest: /etc/veltrix/address.env
    mode: "0644"

- name: Load the firewall
  ansible.builtin.command: veltrix-host step activate_files
  register: result
  changed_when: "'changed: ' in result.stdout"
