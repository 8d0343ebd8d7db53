---
- name: Refuse replicas that would fail together
  ansible.builtin.fail:
    msg: >-
      {{ fusee_shared | join('; ') }}. One failure could stop the group. Move a replica, or set
      fusee_allow_shared_failure_domain to true.
  vars:
    fusee_inspected: "{{ ansible_play_hosts | map('extract', hostvars, 'fusee_host') | list }}"
    fusee_shared: "{{ (fusee_inspected + fusee_members | rejectattr('host', 'in', ansible_play_hosts) | list) | fusee.cluster.shared_failure_domains }}"
  when:
    - not fusee_allow_shared_failure_domain | bool
    - fusee_shared | length > 0

# A replica that has data is not refused for a slow moment of the network.
- name: Check the round trips to the other hosts
  ansible.builtin.assert:
    that:
      - fusee_host.has_data or fusee_answers | length >= (fusee_members | length) // 2
      - fusee_host.has_data or fusee_answers | max <= fusee_round_trip_max_us | int
    success_msg: "Round trips in microseconds: {{ fusee_host.round_trips_us }}"
    fail_msg: >-
      Round trips in microseconds: {{ fusee_host.round_trips_us }}; None means no answer at port
      {{ fusee_health_port }}. Every step waits for one round trip. Open the firewall between the
      hosts, move them closer together, or raise fusee_round_trip_max_us ({{ fusee_round_trip_max_us }}).
  vars:
    fusee_answers: "{{ fusee_host.round_trips_us.values() | reject('none') | list }}"
