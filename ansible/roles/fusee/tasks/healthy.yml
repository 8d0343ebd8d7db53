---
- name: Check the group from one host
  when: inventory_hostname == ansible_play_hosts[0]
  block:
    - name: Wait until the group is healthy
      fusee.cluster.group_info:
        seeds: "{{ fusee_seeds }}"
        until: "{{ fusee_until | default('healthy') }}"
        expects_workers: "{{ fusee_expects_workers }}"
        timeout: "{{ fusee_healthy_timeout_s | default(fusee_timeout_s) }}"
        advice: "{{ fusee_advice }}"
      register: fusee_group

    - name: Refuse an inventory that differs from the group
      ansible.builtin.fail:
        msg: >-
          {{ fusee_differences | join('; ') }}. Correct the inventory, run
          fusee.cluster.replace_replica for a new machine, or add two replicas with
          `fusee cluster grow`.
      vars:
        fusee_differences: "{{ fusee_group.status | fusee.cluster.membership_differences(fusee_members) }}"
      when: fusee_differences | length > 0
