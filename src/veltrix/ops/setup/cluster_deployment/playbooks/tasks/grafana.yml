- name: Ask Grafana for its data source
  ansible.builtin.command: veltrix-host step check_grafana
  register: data_source
  changed_when: false
  failed_when: false

- name: Report on Grafana
  ansible.builtin.debug:
    msg: >-
      {% if data_source.rc == 0 %}Grafana's data source answers.{% else %}WARNING: Grafana's data source does not
      answer ({{ data_source.stderr_lines | last | default('no details') }}).
      See: journalctl -u veltrix-grafana{% endif %}
