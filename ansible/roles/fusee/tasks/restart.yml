---
- name: Check the earlier hosts
  ansible.builtin.import_tasks: restarted.yml
  vars:
    fusee_expected: "{{ ansible_play_hosts_all[: ansible_play_hosts_all.index(inventory_hostname)] }}"

# The command refuses if the others would not form a quorum. A primary hands over first.
- name: Drain the replica
  ansible.builtin.command:
    argv: ["{{ fusee_cli }}", node, drain, --replica, "{{ fusee_me.name }}", --seed, "{{ fusee_seeds | join(',') }}"]
  changed_when: true

- name: Give the load balancer time to notice
  ansible.builtin.wait_for:
    timeout: "{{ fusee_balancer_wait_s }}"

- name: Check again that the group can lose the replica
  block:
    - name: Ask the group
      ansible.builtin.command:
        argv: ["{{ fusee_cli }}", cluster, check, --can-lose, "{{ fusee_me.name }}", --seed, "{{ fusee_seeds | join(',') }}"]
      changed_when: false
  rescue:
    - name: Undo the drain
      ansible.builtin.command:
        argv: ["{{ fusee_cli }}", node, drain, --undo, --replica, "{{ fusee_me.name }}", --seed, "{{ fusee_seeds | join(',') }}"]
      changed_when: true

    - name: Stop the play
      ansible.builtin.fail:
        msg: >-
          The group now needs {{ fusee_me.name }} for its quorum, so it was not stopped. Bring back
          the replica that `fusee cluster status` names, then run this again.

- name: Stop the replica
  ansible.builtin.systemd_service:
    name: fusee
    state: stopped

- name: Start the new release, or else the previous one
  block:
    - name: Activate the release
      ansible.builtin.import_tasks: activate.yml

    - name: Start the replica
      ansible.builtin.import_tasks: service.yml
  rescue:
    - name: Return to the previous release
      ansible.builtin.import_tasks: previous.yml

    - name: Stop the play
      ansible.builtin.fail:
        msg: >-
          The application did not start on {{ inventory_hostname }}, which runs its previous release
          and configuration again. Later hosts were not changed. `journalctl -u fusee` there shows
          the cause.

- name: Wait until the replica has caught up
  fusee.cluster.group_info:
    seeds: "{{ fusee_seeds }}"
    until: "{{ 'restartable' if fusee_fleets else 'healthy' }}"  # The next task waits for the fleets, and can roll back.
    timeout: "{{ fusee_timeout_s }}"
    advice: Later hosts were not changed. Follow the advice below, then run this again.

- name: Keep the new release only if it can continue the open runs
  block:
    - name: Wait for the deploy check
      fusee.cluster.group_info:
        seeds: "{{ fusee_seeds }}"
        until: checked
        replica: "{{ fusee_me.name }}"
        fleet_workers: "{{ fusee_activation.fleet_workers }}"
        expects_workers: "{{ fusee_expects_workers }}"
        timeout: "{{ fusee_timeout_s }}"
        advice: This was the status.
      register: fusee_checked
  rescue:
    - name: Return to the previous release
      ansible.builtin.import_tasks: previous.yml

    - name: Stop the play
      ansible.builtin.fail:
        msg: |-
          {{ inventory_hostname }} runs its previous release and configuration again. Later hosts were not changed.
          {{ fusee_checked.msg }}

- name: Record the restart
  ansible.builtin.set_fact:
    fusee_restarted: true
