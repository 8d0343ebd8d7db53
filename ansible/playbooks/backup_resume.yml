---
# Let a restored group run its workflows. Make sure first that the old group is stopped for good.
- name: Resume a restored group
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
        tasks_from: backup_resume
