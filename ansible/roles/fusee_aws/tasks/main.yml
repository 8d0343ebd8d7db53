---
- name: Refuse a name that the replicas would refuse
  ansible.builtin.fail:
    msg: Set fusee_cluster_name to at most 63 lower-case letters, digits and inner hyphens.
  when: fusee_cluster_name is not match('[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$')

# The families i*, and those with a "d" after their generation, have an instance store.
- name: Refuse an instance type without a local disk
  ansible.builtin.fail:
    msg: >-
      {{ fusee_aws_instance_type }} has no instance store, so every step would wait for network
      storage. Choose a type with one NVMe instance store, such as i4i.large or m6id.large.
  when: fusee_aws_instance_type is not match('i[ms]?[0-9]|[a-z]+[0-9][a-z]*d')

- name: Look up the subnet
  amazon.aws.ec2_vpc_subnet_info:
    subnet_ids: ["{{ fusee_aws_subnet_id }}"]
  register: fusee_aws_subnets

- name: Look up the cluster's instances
  amazon.aws.ec2_instance_info:
    filters:
      tag:fusee-cluster: "{{ fusee_cluster_name }}"
      instance-state-name: [pending, running, stopping, stopped]
  register: fusee_aws_found

- name: Compare the instances with the variables and the inventory
  fusee.cluster.aws_plan:
    instances: "{{ fusee_aws_found.instances }}"
    inventory_file: "{{ fusee_aws_inventory_file }}"
    hosts: "{{ fusee_aws_hosts }}"
    new_hosts: "{{ fusee_aws_new_hosts }}"
    vpc_id: "{{ fusee_aws_vpc_id }}"
    subnet_id: "{{ fusee_aws_subnet_id }}"
    instance_type: "{{ fusee_aws_instance_type }}"
    image_id: "{{ fusee_aws_image_id }}"
    key_name: "{{ fusee_aws_key_name }}"
    public_ip: "{{ fusee_aws_public_ip }}"
  register: fusee_aws_plan

# Five partitions leave room to grow from three replicas, since the count cannot be changed.
- name: Create the placement group
  amazon.aws.ec2_placement_group:
    name: "{{ fusee_aws_name }}"
    strategy: "{{ fusee_aws_placement_strategy }}"
    partition_count: "{{ 5 if fusee_aws_has_partitions else omit }}"

- name: Look up the security group
  amazon.aws.ec2_security_group_info:
    filters:
      group-name: "{{ fusee_aws_name }}"
      vpc-id: "{{ fusee_aws_vpc_id }}"
  register: fusee_aws_old_groups

# The module revokes every rule that it is not given, but the replicas may still use an old port.
- name: Create or update the security group
  amazon.aws.ec2_security_group:
    name: "{{ fusee_aws_name }}"
    description: Replicas of the Fusee cluster {{ fusee_cluster_name }}
    vpc_id: "{{ fusee_aws_vpc_id }}"
    rules: >-
      {{ fusee_aws_rules + ([fusee_aws_app_rule] if fusee_aws_app_cidrs else [])
         + ([fusee_aws_api_rule] if fusee_aws_step_worker_cidrs else [])
         + fusee_aws_old_groups.security_groups | fusee.cluster.rules_between_replicas }}
  register: fusee_aws_security_group

# Without a count, the module would stop and modify an instance of the same name.
- name: Launch the instances that do not exist
  amazon.aws.ec2_instance:
    name: "{{ item }}"
    count: 1
    state: running
    instance_type: "{{ fusee_aws_instance_type }}"
    image_id: "{{ fusee_aws_image_id }}"
    key_name: "{{ fusee_aws_key_name }}"
    vpc_subnet_id: "{{ fusee_aws_subnet_id }}"
    network_interfaces:
      - assign_public_ip: "{{ fusee_aws_public_ip }}"
        groups: ["{{ fusee_aws_security_group.group_id }}"]
    placement:
      group_name: "{{ fusee_aws_name }}"
      partition_number: "{{ fusee_aws_hosts.index(item) + 1 if fusee_aws_has_partitions else omit }}"
    metadata_options:
      http_tokens: required
    tags:
      fusee-cluster: "{{ fusee_cluster_name }}"
  loop: "{{ fusee_aws_plan.missing }}"
  when: not ansible_check_mode
  register: fusee_aws_launches

# The module lists the new instance after any others of the same name.
- name: Write the inventory
  ansible.builtin.copy:
    content: >-
      {{ (fusee_aws_plan.existing + fusee_aws_launches.results | map(attribute='instances') | map('last') | list)
         | fusee.cluster.aws_inventory(
           path=fusee_aws_inventory_file | expanduser, cluster=fusee_cluster_name, ssh_user=fusee_aws_ssh_user,
           strategy=fusee_aws_placement_strategy, public_ip=fusee_aws_public_ip | bool) }}
    dest: "{{ fusee_aws_inventory_file }}"
    mode: "0644"
    backup: true
  when: not ansible_check_mode

- name: Report the hosts that still differ from the variables
  ansible.builtin.debug:
    msg: "{{ fusee_aws_plan.report }}"
  when: fusee_aws_plan.report | length > 0
