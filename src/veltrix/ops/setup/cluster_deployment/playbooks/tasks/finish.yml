- name: Record the end
  ansible.builtin.file:
    path: /var/lib/veltrix-host/unfinished
    state: absent
