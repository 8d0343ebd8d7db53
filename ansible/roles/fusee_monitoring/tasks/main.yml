---
- name: Look for Prometheus
  ansible.builtin.stat:
    path: /usr/bin/prometheus
    get_checksum: false
    get_mime: false
  register: fusee_monitoring_program

- name: Install Prometheus
  ansible.builtin.apt:
    name: prometheus
    install_recommends: false
    update_cache: true
  when:
    - not fusee_monitoring_program.stat.exists
    - not ansible_check_mode

- name: Set the options of Prometheus
  ansible.builtin.copy:
    content: |
      ARGS="--web.listen-address={{ fusee_monitoring_listen }} --storage.tsdb.retention.time={{ fusee_monitoring_retention }}"
    dest: /etc/default/prometheus
    mode: "0644"
    backup: true
  notify: Restart Prometheus

- name: Install the alert rules
  ansible.builtin.copy:
    src: fusee.rules.yml
    dest: /etc/prometheus/fusee.rules.yml
    mode: "0644"
    validate: promtool check rules %s
  notify: Restart Prometheus

- name: Scrape the replicas
  ansible.builtin.template:
    src: prometheus.yml.j2
    dest: /etc/prometheus/prometheus.yml
    mode: "0644"
    backup: true
    validate: promtool check config %s
  notify: Restart Prometheus

- name: Start Prometheus
  ansible.builtin.systemd_service:
    name: prometheus
    state: started
    enabled: true
  when: not ansible_check_mode

# The role does not install Grafana, which Debian does not package. Grafana reads these when it starts.
- name: Provision Grafana
  ansible.builtin.copy:
    src: "{{ item.src }}"
    dest: "{{ item.dest }}"
    mode: "0644"
    directory_mode: "0755"
  loop:
    - {src: dashboards/, dest: /var/lib/grafana/dashboards/fusee/}
    - {src: provisioning/, dest: /etc/grafana/provisioning/}
  notify: Restart Grafana if it runs
