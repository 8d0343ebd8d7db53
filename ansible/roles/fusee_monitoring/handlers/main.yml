---
- name: Restart Prometheus
  ansible.builtin.systemd_service:
    name: prometheus
    state: restarted
  when: not ansible_check_mode

- name: Restart Grafana if it runs
  ansible.builtin.command:
    argv: [systemctl, try-restart, grafana-server.service]
  register: fusee_monitoring_grafana
  changed_when: fusee_monitoring_grafana.rc == 0
  failed_when: fusee_monitoring_grafana.rc not in [0, 5]  # 5: Grafana is not installed.
