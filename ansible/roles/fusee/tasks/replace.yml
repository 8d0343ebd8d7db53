---
- name: Take the place of the lost replica
  when: not ansible_check_mode
  vars:
    fusee_survivors: "{{ fusee_seeds | reject('eq', fusee_me.peer) | list }}"
  block:
    - name: Check that the other replicas have a primary
      fusee.cluster.group_info:
        seeds: "{{ fusee_survivors }}"
        until: led
        timeout: "{{ fusee_timeout_s }}"
        advice: A replacement needs a quorum of the old members. Follow the advice below.

    # Without --yes, the command refuses to replace a replica that still works.
    - name: Copy the log and join the group
      ansible.builtin.command:
        argv:
          - "{{ fusee_cli }}"
          - cluster
          - replace
          - "{{ fusee_replace_member or fusee_me.name }}"
          - --with={{ fusee_me.peer }}
          - --seed={{ fusee_survivors | join(',') }}
          - --timeout={{ fusee_replace_timeout_s }}
      register: fusee_replacement
      changed_when: "'nothing was changed' not in fusee_replacement.stderr"
