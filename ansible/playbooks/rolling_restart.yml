---
# Restart every replica, one at a time and the primary last. Applies the inventory's configuration,
# command and environment, and keeps each host's release.
- name: Prepare the restarts
  hosts: fusee
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars:
    fusee_restart_all: true
  tasks:
    - name: Check the inventory
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: inventory

    - name: Inspect the hosts
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: inspect

    - name: Check the certificates
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_pki
        tasks_from: preflight

    - name: Plan the restarts
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: plan

- name: Restart one replica at a time
  hosts: fusee_rolling
  gather_facts: false
  become: true
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Restart the replica
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: restart
      when: not ansible_check_mode

- name: Finish the restarts
  hosts: fusee
  gather_facts: false
  tasks:
    - name: Check that every host has finished
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: restarted
