---
# Print `fusee cluster status`, and fail unless the group is healthy. Any one reachable host is enough.
- name: Show the status
  hosts: fusee
  gather_facts: false
  become: true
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
        tasks_from: status
