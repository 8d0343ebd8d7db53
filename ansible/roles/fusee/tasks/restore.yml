---
- name: Restore the backup on the first host
  when:
    - inventory_hostname == ansible_play_hosts[0]
    - not ansible_check_mode
  vars:
    fusee_restored_dir: "{{ fusee_data_dir }}.restored"
  block:
    - name: Remove the result of an interrupted restore
      ansible.builtin.file:
        path: "{{ fusee_restored_dir }}"
        state: absent

    - name: Restore into a directory beside the data directory
      ansible.builtin.command:
        argv: >-
          {{ [fusee_cli, 'backup', 'restore', fusee_restored_dir]
             + (['--to-time', fusee_restore_time] if fusee_restore_time else [])
             + (['--to-op', fusee_restore_op | string] if fusee_restore_op | string else [])
             + (['--group-id', fusee_restore_group_id] if fusee_restore_group_id else []) }}
      environment: "{{ fusee_environment }}"
      changed_when: true
      register: fusee_restore_result

    - name: Give the files to the service's user
      ansible.builtin.file:
        path: "{{ fusee_restored_dir }}"
        owner: "{{ fusee_user }}"
        group: "{{ fusee_user }}"
        recurse: true

    # The rename fails if the data directory is not empty, so it cannot replace any data.
    - name: Put the restored directory in place
      ansible.builtin.command:
        argv: [mv, --no-target-directory, "{{ fusee_restored_dir }}", "{{ fusee_data_dir }}"]
      changed_when: true

    - name: Show what was restored, and the steps that may run again
      ansible.builtin.debug:
        msg: "{{ (fusee_restore_result.stdout | replace(fusee_restored_dir, fusee_data_dir)).splitlines()
                 + fusee_restore_result.stderr_lines }}"
