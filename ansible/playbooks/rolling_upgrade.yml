---
# Build the release on every host, then restart the replicas that differ from the inventory one at a
# time, the primary last. With -e fusee_release=ID, return to an installed release.
- name: Prepare the upgrade
  hosts: fusee
  gather_facts: false
  become: true
  any_errors_fatal: true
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

    - name: Install the release
      ansible.builtin.import_role:
        name: fusee.cluster.fusee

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

- name: Finish the upgrade
  hosts: fusee
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - name: Check that every host has finished
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: restarted

    - name: Finalize the upgrade if asked to
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: finalize

    - name: Show the group
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: status
      vars:
        fusee_accepted_codes: [0, 3]
