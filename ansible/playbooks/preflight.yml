---
# Check the inventory, the hosts, the network, the disks and the certificates. Changes nothing.
- name: Check the hosts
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

    - name: Check the placement
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: placement

    - name: Check the disks
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_disk
        tasks_from: preflight

    - name: Check the certificates
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_pki
        tasks_from: preflight
