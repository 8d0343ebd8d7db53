---
- name: Ask for the status
  ansible.builtin.command:
    argv: ["{{ fusee_cli }}", cluster, status, --seed, "{{ fusee_seeds | join(',') }}"]
  changed_when: false
  failed_when: false
  check_mode: false
  ignore_unreachable: true
  register: fusee_status

- name: Show the status as the first host that answers sees it
  ansible.builtin.assert:
    that: fusee_views | length > 0 and fusee_views[0].rc in fusee_accepted_codes | default([0])
    success_msg: "{{ fusee_lines }}"
    fail_msg: "{{ fusee_lines }}"
  vars:
    fusee_views: >-
      {{ ansible_play_hosts | map('extract', hostvars, 'fusee_status') | selectattr('stdout', 'defined')
         | selectattr('stdout') | list }}
    fusee_lines: >-
      {{ fusee_views[0].stdout_lines if fusee_views
         else ['No replica answers. Read `journalctl -u fusee` on the hosts.', fusee_status.stderr | default('')] }}
  when: inventory_hostname == ansible_play_hosts[0]
