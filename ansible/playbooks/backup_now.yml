---
# Make the primary upload a new base, and wait until everything that is committed is in the backup.
- name: Take a backup
  hosts: fusee
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars:
    fusee_whole_group: false
  tasks:
    - name: Check the inventory
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: inventory

    - name: Ask the group
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: backup_now
