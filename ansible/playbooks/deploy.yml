---
# Take blank hosts to a monitored group. Starts stopped replicas, and never restarts a running one.
- name: Check the hosts
  ansible.builtin.import_playbook: preflight.yml

- name: Deploy the replicas
  hosts: fusee
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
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

    - name: Found the group
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: found

- name: Set up monitoring
  ansible.builtin.import_playbook: monitoring.yml
