- name: Upload the generated files
  ansible.builtin.copy:
    src: "{{ cluster_directory }}/{{ inventory_hostname }}.tar"
    dest: /var/lib/veltrix-host/files.tar
    mode: "0600"
  diff: false

- name: Unpack the generated files
  ansible.builtin.script: files/install.sh generated_files /var/lib/veltrix-host/files.tar
  register: result
  changed_when: "'changed: ' in result.stdout"
