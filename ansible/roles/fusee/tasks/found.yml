---
- name: Found the group if it is new
  when:
    - inventory_hostname == ansible_play_hosts[0]
    - not ansible_check_mode
  block:
    - name: Wait until every replica listens
      fusee.cluster.group_info:
        seeds: "{{ fusee_seeds }}"
        until: listening
        timeout: "{{ fusee_timeout_s }}"
        advice: >-
          Check that port {{ fusee_peer_port }} is open between the hosts, and read
          `journalctl -u fusee` on the silent one.
      register: fusee_group

    # A reserved replica belongs to an interrupted founding, which the same command finishes.
    - name: Found the group
      ansible.builtin.command:
        argv: >-
          {{ [fusee_cli, 'cluster', 'init', '--seed', fusee_seeds | join(',')]
             + (['--from', fusee_found_from] if fusee_found_from else []) }}
      changed_when: true
      when: >-
        fusee_group.status.cluster.epoch == 0
        or 'reserved' in fusee_group.status.replicas | map(attribute='flags') | flatten
      register: fusee_founding

    - name: Refuse a blank replica in an existing group
      ansible.builtin.fail:
        msg: >-
          {{ fusee_blank | join(' and ') }} lost its data and cannot rejoin by itself. Run
          fusee.cluster.replace_replica with -e fusee_replace=HOST.
      vars:
        fusee_blank: "{{ fusee_group.status.replicas | selectattr('status', 'eq', 'blank') | map(attribute='name') | list }}"
      when:
        - fusee_founding is skipped
        - fusee_blank | length > 0

- name: Wait for the group
  ansible.builtin.import_tasks: healthy.yml
  vars:
    fusee_advice: Follow the advice below.
    # `cluster init --from` returns once a quorum has the store. The others may still be copying it.
    fusee_healthy_timeout_s: >-
      {{ fusee_replace_timeout_s if fusee_found_from and fusee_founding is changed else fusee_timeout_s }}
  when: not ansible_check_mode

- name: Wait for the workers of the fleets
  fusee.cluster.group_info:
    seeds: "{{ fusee_seeds }}"
    until: checked
    fleet_workers: "{{ fusee_activation.fleet_workers }}"
    timeout: "{{ fusee_timeout_s }}"
    advice: Correct fusee_fleets, and run fusee.cluster.rolling_upgrade.
  when:
    - not ansible_check_mode
    - fusee_activation.fleet_workers | length > 0
