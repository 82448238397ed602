- name: Keep the hosts' names across reboots
  ansible.builtin.script: files/install.sh host_names {{ groups.all | join(" ") }}
  register: result
  changed_when: "'changed: ' in result.stdout"
