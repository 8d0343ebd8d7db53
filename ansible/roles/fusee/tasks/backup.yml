---
# The unit can write only to a directory that exists when the service starts. The role does not
# create it, because a local directory would hide a shared file system that is not mounted.
- name: Check the directory of the backup
  when:
    - fusee_backup_dir | length > 0
    - not ansible_check_mode
  block:
    - name: Test whether the service's user can write to it
      ansible.builtin.command:
        argv: [runuser, --user, "{{ fusee_user }}", --, test, -w, "{{ fusee_backup_dir }}/"]
      register: fusee_backup_dir_test
      changed_when: false
      failed_when: false

    - name: Refuse a directory that the service cannot write to
      ansible.builtin.fail:
        msg: >-
          On {{ inventory_hostname }}, {{ fusee_backup_dir }} is not a directory that the user {{ fusee_user }}
          can write to. Create it on a file system that all hosts share, or change fusee_backup_url.
          No replica was changed.
      when: fusee_backup_dir_test.rc != 0

- name: Install the credentials of the object store
  ansible.builtin.copy:
    dest: "{{ fusee_backup_credentials_path }}"
    content: |
      {% for key, value in fusee_backup_credentials | dictsort %}
      {{ key }} = {{ value | fusee.cluster.toml_value }}
      {% endfor %}
    owner: root
    group: "{{ fusee_user }}"
    mode: "0640"
  no_log: true
  diff: false
  when:
    - fusee_backup_url | length > 0
    - fusee_backup_credentials | length > 0
    - not ansible_check_mode

- name: Schedule the verification of the backup on the first host
  when:
    - fusee_backup_is_verified_here
    - not ansible_check_mode
  block:
    - name: Install the verification's service and timer
      ansible.builtin.template:
        src: "{{ item }}.j2"
        dest: /etc/systemd/system/{{ item }}
        mode: "0644"
      loop: [fusee-backup-verify.service, fusee-backup-verify.timer]
      register: fusee_backup_units

    - name: Start the verification's timer
      ansible.builtin.systemd_service:
        name: fusee-backup-verify.timer
        state: "{{ 'restarted' if fusee_backup_units is changed else 'started' }}"
        enabled: true
        daemon_reload: "{{ fusee_backup_units is changed }}"

- name: Stop a verification that is no longer wanted on this host
  ansible.builtin.command:
    argv: [systemctl, disable, --now, fusee-backup-verify.timer]
    removes: /etc/systemd/system/timers.target.wants/fusee-backup-verify.timer
  when: not fusee_backup_is_verified_here
