---
- name: Take a backup from one host
  when:
    - inventory_hostname == ansible_play_hosts[0]
    - not ansible_check_mode
  block:
    - name: Upload a base, and wait for it
      ansible.builtin.command:
        argv: ["{{ fusee_cli }}", backup, now, --seed, "{{ fusee_seeds | join(',') }}"]
      changed_when: true
      register: fusee_backup_result

    - name: Show what was uploaded
      ansible.builtin.debug:
        msg: "{{ fusee_backup_result.stdout_lines }}"
