---
# Install Prometheus, the alert rules and the dashboards on the hosts of the group fusee_monitoring.
- name: Set up monitoring
  hosts: fusee_monitoring
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars:
    replica_vars: "{{ hostvars[groups['fusee'][0]] }}"
    workers_per_host: >-
      {{ replica_vars.fusee_fleets | default([]) | fusee.cluster.workers_per_host(
         replica_vars.fusee_workers | default(0), replica_vars.fusee_default_fleet | default(true) | bool) }}
  tasks:
    - name: Find the replicas
      fusee.cluster.members:
        cluster: "{{ replica_vars.fusee_cluster_name }}"
        peer_port: "{{ replica_vars.fusee_peer_port | default(7001) }}"
        health_port: "{{ replica_vars.fusee_health_port | default(7003) }}"
        whole_group: false

    - name: Install Prometheus and the dashboards
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_monitoring
      vars:
        fusee_monitoring_cluster: "{{ replica_vars.fusee_cluster_name }}"
        fusee_monitoring_targets: "{{ ansible_facts.fusee_members | map(attribute='health') | list }}"
        fusee_monitoring_worker_targets: >-
          {{ ansible_facts.fusee_members | fusee.cluster.worker_addresses(
             replica_vars.fusee_worker_health_port | default(7010), workers_per_host) }}
