---
- name: Bring one step worker up to date
  vars:
    fusee_step_worker_marker: "{{ fusee_step_worker_markers_dir }}/{{ fusee_step_worker_revision }}-{{ fusee_step_worker_service }}"
  block:
    - name: Start or restart {{ fusee_step_worker_service }}
      ansible.builtin.systemd_service:
        name: "{{ fusee_step_worker_service }}"
        state: >-
          {{ 'restarted'
             if fusee_step_worker_has_changed
             or fusee_step_worker_marker not in fusee_step_worker_started.files | map(attribute='path')
             else 'started' }}
        enabled: true
        daemon_reload: true

    - name: Record the revision of {{ fusee_step_worker_service }}
      ansible.builtin.copy:
        content: ""
        dest: "{{ fusee_step_worker_marker }}"
        mode: "0600"

  rescue:
    - name: Stop at the first step worker that fails
      ansible.builtin.fail:
        msg: >-
          {{ fusee_step_worker_service }} on {{ inventory_hostname }} does not start, so no later
          step worker was restarted. See `journalctl -u {{ fusee_step_worker_service }}` there.
          Correct the cause or restore the earlier wheels and variables, then run this again.
