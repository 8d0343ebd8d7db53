---
# Create a new, paused group on blank hosts from the backup. Refuses hosts that have data.
- name: Check the variables
  hosts: fusee
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Refuse a restore without a backup
      ansible.builtin.fail:
        msg: Set fusee_backup_url to the location of the backup.
      when: not fusee_backup_url | default('')

- name: Check the hosts
  ansible.builtin.import_playbook: preflight.yml

- name: Restore the group
  hosts: fusee
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - name: Refuse a host that has data
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }} has a replica's data or a running replica, so nothing was changed.
          Stop the service on every host, and move the data directories away yourself.
      when: fusee_host.has_data or fusee_host.is_running

    - name: Install the application
      ansible.builtin.import_role:
        name: fusee.cluster.fusee

    - name: Prepare the disk
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_disk

    - name: Install the certificates
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_pki

    - name: Install the command and the configuration
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: activate

    - name: Restore the first replica
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: restore

    - name: Start the replica
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: start

    - name: Found the group
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: found
      vars:
        fusee_found_from: "{{ hostvars[ansible_play_hosts[0]].fusee_me.name }}"

- name: Set up monitoring
  ansible.builtin.import_playbook: monitoring.yml
