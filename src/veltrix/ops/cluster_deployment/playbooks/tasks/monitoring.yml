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
