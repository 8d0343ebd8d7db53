---
- name: Check the inventory
  fusee.cluster.members:
    cluster: "{{ fusee_cluster_name }}"
    peer_port: "{{ fusee_peer_port }}"
    health_port: "{{ fusee_health_port }}"
    whole_group: "{{ fusee_whole_group | default(true) }}"

- name: Make variables of the facts about the members
  ansible.builtin.set_fact:
    fusee_members: "{{ ansible_facts.fusee_members }}"
    fusee_me: "{{ ansible_facts.fusee_me }}"

- name: Refuse a number of workers that is not valid
  ansible.builtin.fail:
    msg: fusee_workers must be a number from 0 to 64. With 0, the application embeds its replica.
  when: not 0 <= fusee_workers | int <= 64

- name: Check the fleets
  fusee.cluster.fleets:
    fleets: "{{ fusee_fleets }}"
    workers: "{{ fusee_workers }}"
    default_fleet: "{{ fusee_default_fleet }}"

- name: Refuse an encryption key that is not valid
  ansible.builtin.fail:
    msg: >-
      fusee_encryption_keys must be a list of keys. A key is 32 random bytes in base64 or
      hexadecimal; make one with `openssl rand -base64 32`.
  when: >-
    fusee_encryption_keys is string
    or fusee_encryption_keys | map('trim')
    | reject('match', '([A-Za-z0-9+/_-]{43}=?|[0-9A-Fa-f]{64})$') | list | length > 0
