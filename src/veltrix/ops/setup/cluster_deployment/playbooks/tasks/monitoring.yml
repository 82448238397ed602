- name: Start the monitoring
  ansible.builtin.command: veltrix-host step update monitoring start_monitoring
  register: result
  changed_when: "'changed: ' in result.stdout"
  throttle: 1

- name: Obtain the public certificate
  ansible.builtin.command: veltrix-host step start_renewal
  register: result
  changed_when: "'changed: ' in result.stdout"
  throttle: 1

- ansible.builtin.import_tasks: grafana.yml

- name: Warn of a limit of Debian 12's Alertmanager
  ansible.builtin.debug:
    msg: "WARNING: On Debian 12, Alertmanager cannot log in if smtp.password_file ends with a line break."
  when: state.system == "debian 12" and has_smtp_password_file
  run_once: true
