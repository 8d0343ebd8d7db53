---
- name: Start the service
  ansible.builtin.systemd_service:
    name: fusee
    state: started
    enabled: true
  when: not ansible_check_mode

# systemd starts them with the server, but not if the server was running already.
- name: Start the workers of the fleets
  ansible.builtin.systemd_service:
    name: fusee-fleet-{{ item }}.service
    state: started
  loop: "{{ fusee_activation.fleet_workers }}"
  when: not ansible_check_mode

# The engine reports to systemd before a web server around it has bound its port.
- name: Wait for the application's port
  ansible.builtin.wait_for:
    host: "{{ fusee_me.address }}"
    port: "{{ fusee_app_port }}"
    timeout: "{{ fusee_timeout_s }}"
    msg: >-
      Nothing listens at {{ fusee_me.address }}:{{ fusee_app_port }}. Check fusee_command, or set
      fusee_app_port to 0 for an application without a port.
  when:
    - not ansible_check_mode
    - fusee_app_port | int > 0
