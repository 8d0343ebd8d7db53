---
# Deploy to the blank host that -e fusee_replace=HOST names, and give it the place of a lost replica.
# Erases nothing, and connects to no other replica's host except to update monitoring.
- name: Check the request
  hosts: localhost
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Refuse an unknown host
      ansible.builtin.fail:
        msg: >-
          Name the new host with -e fusee_replace=HOST. It must be in the inventory group 'fusee':
          {{ groups['fusee'] | default([]) | join(', ') }}.
      when: fusee_replace | default('') not in groups['fusee'] | default([])

- name: Replace the replica
  hosts: "{{ fusee_replace | default('!all') }}"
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

    - name: Install the application
      ansible.builtin.import_role:
        name: fusee.cluster.fusee

    - name: Prepare the disk
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_disk

    - name: Install the certificates
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_pki

    - name: Start the replica
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: start

    - name: Join the group
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: replace

- name: Update monitoring
  ansible.builtin.import_playbook: monitoring.yml
