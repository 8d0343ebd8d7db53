---
# meta/argument_specs.yml describes each variable.
fusee_aws_replicas: 3
fusee_aws_placement_strategy: partition
fusee_aws_instance_type: i4i.large
fusee_aws_ssh_user: admin
fusee_aws_public_ip: false
fusee_aws_app_cidrs: []
fusee_aws_app_port: 8000
fusee_aws_step_worker_cidrs: []
fusee_aws_api_port: 7118
fusee_aws_new_hosts: []
fusee_aws_inventory_file: "{{ lookup('ansible.builtin.env', 'PWD') }}/hosts.yml"
