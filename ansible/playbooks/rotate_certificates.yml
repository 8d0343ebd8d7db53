---
# Give every replica a new key and certificate without a restart. With
# -e fusee_pki_new_authority=true, replace the authority as well.
- name: Rotate the certificates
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

    - name: Rotate the certificates
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_pki
        tasks_from: rotate

    - name: Check the group
      ansible.builtin.import_role:
        name: fusee.cluster.fusee
        tasks_from: healthy
      vars:
        fusee_advice: The new certificates are installed. Follow the advice below.
      when: not ansible_check_mode
