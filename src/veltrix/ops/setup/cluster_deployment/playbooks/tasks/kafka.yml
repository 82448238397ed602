# A host downloads Kafka, because the operator's computer may not reach the hosts' mirror.
- name: Keep Kafka in the cluster's directory
  when: kafka_archive is not file
  run_once: true
  block:
    - name: Download and verify Kafka
      ansible.builtin.script: >-
        files/install.sh obtain_kafka {{ kafka_version }} {{ kafka_keys_url }} {{ kafka_urls | join(" ") }}

    - name: Fetch Kafka
      ansible.builtin.fetch:
        src: /opt/veltrix-kafka.tgz
        dest: "{{ kafka_archive }}"
        flat: true
      become: false # through sudo, Ansible would encode the whole file in memory

- name: Install a newer Kafka
  when: (state.kafka_version or "0") is version(kafka_version, "<")
  block:
    - name: Upload Kafka
      ansible.builtin.copy:
        src: "{{ kafka_archive }}"
        dest: /opt/veltrix-kafka.tgz
        mode: "0644"

    - name: Install Kafka
      ansible.builtin.script: files/install.sh kafka {{ kafka_version }}

- name: Delete the host's archive of Kafka
  ansible.builtin.file:
    path: /opt/veltrix-kafka.tgz
    state: absent
