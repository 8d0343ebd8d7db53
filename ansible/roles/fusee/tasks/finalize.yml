---
- name: Raise the format level, which rules out a rollback to an older Fusee
  ansible.builtin.command:
    argv: ["{{ fusee_cli }}", cluster, upgrade, --finalize, --seed, "{{ fusee_seeds | join(',') }}"]
  changed_when: true
  when:
    - fusee_finalize_upgrade | bool
    - inventory_hostname == ansible_play_hosts[0]
