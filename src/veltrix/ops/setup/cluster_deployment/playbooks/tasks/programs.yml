- name: Install Debian's packages
  ansible.builtin.script: files/install.sh debian_packages
  register: result
  changed_when: "'changed: ' in result.stdout"

- name: Upload the package of Veltrix
  ansible.builtin.copy:
    src: "{{ package }}"
    dest: /var/lib/veltrix-host/{{ package | basename }}
    mode: "0600"

- ansible.builtin.import_tasks: kafka.yml

- name: Install Veltrix and Patroni
  ansible.builtin.script: >-
    files/install.sh python_programs /var/lib/veltrix-host/{{ package | basename }} {{ python_index_url }}
  register: result
  changed_when: "'changed: ' in result.stdout"

- name: Install Grafana
  ansible.builtin.script: files/install.sh grafana {{ grafana_url }} {{ grafana_fingerprint | replace(" ", "") }}
  register: grafana
  changed_when: "'changed: ' in grafana.stdout"
  failed_when: false

- name: Warn if Grafana's repository has failed
  ansible.builtin.debug:
    msg: >-
      WARNING: Grafana could not be installed or updated from {{ grafana_url }}:
      {{ grafana.stderr_lines | last | default('no details') }}. Check grafana_url, and deploy again.
  when: grafana.rc != 0
