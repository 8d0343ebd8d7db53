---
fusee_aws_name: fusee-{{ fusee_cluster_name }}
fusee_aws_hosts: "{{ [fusee_cluster_name] | product(range(1, fusee_aws_replicas | int + 1)) | map('join', '-') | list }}"
fusee_aws_vpc_id: "{{ fusee_aws_subnets.subnets[0].vpc_id }}"
fusee_aws_has_partitions: "{{ fusee_aws_placement_strategy == 'partition' }}"
fusee_aws_first_worker_port: "{{ fusee_worker_health_port | default(7010) | int }}"
fusee_aws_worker_count: >-
  {{ fusee_fleets | default([]) | fusee.cluster.workers_per_host(fusee_workers | default(0), fusee_default_fleet | default(true) | bool) }}
fusee_aws_worker_ports: >-
  {{ [fusee_server_port | default(7002)]
     + range(fusee_aws_first_worker_port, fusee_aws_first_worker_port + fusee_aws_worker_count | int) | list
     if fusee_workers | default(0) | int else [] }}
fusee_aws_rules:
  - {proto: tcp, ports: [22], cidr_ip: "{{ fusee_aws_ssh_cidrs }}", rule_desc: SSH}
  - proto: tcp
    ports: "{{ [fusee_peer_port | default(7001), fusee_health_port | default(7003)] + fusee_aws_worker_ports }}"
    group_name: "{{ fusee_aws_name }}"
    rule_desc: Replication and probes between replicas
fusee_aws_app_rule:
  proto: tcp
  ports: "{{ [fusee_aws_app_port, fusee_health_port | default(7003)] + fusee_aws_worker_ports }}"
  cidr_ip: "{{ fusee_aws_app_cidrs }}"
  rule_desc: The application, its probes and its metrics
fusee_aws_api_rule:
  proto: tcp
  ports: ["{{ fusee_aws_api_port }}"]
  cidr_ip: "{{ fusee_aws_step_worker_cidrs }}"
  rule_desc: The HTTP API, for step workers
