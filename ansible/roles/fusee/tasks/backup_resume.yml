---
- name: End the pause that follows a restore
  ansible.builtin.command:
    argv: ["{{ fusee_cli }}", backup, resume, --output=json, --seed, "{{ fusee_seeds | join(',') }}"]
  changed_when: fusee_resumed.rc == 0 and (fusee_resumed.stdout | from_json).was_paused
  when:
    - inventory_hostname == ansible_play_hosts[0]
    - not ansible_check_mode
  register: fusee_resumed
