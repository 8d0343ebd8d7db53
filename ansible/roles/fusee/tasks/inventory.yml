---
- name: Check the inventory
  fusee.cluster.members:
    cluster: "{{ fusee_cluster_name }}"
    peer_port: "{{ fusee_peer_port }}"
    health_port: "{{ fusee_health_port }}"
    whole_group: "{{ fusee_whole_group | default(true) }}"
