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

# Five partitions leave room to grow from three replicas, since the count cannot be changed.
- name: Create the placement group
  amazon.aws.ec2_placement_group:
    name: "{{ fusee_aws_name }}"
    strategy: "{{ fusee_aws_placement_strategy }}"
    partition_count: "{{ 5 if fusee_aws_has_partitions else omit }}"

- name: Create the security group
  amazon.aws.ec2_security_group:
    name: "{{ fusee_aws_name }}"
    description: Replicas of the Fusee cluster {{ fusee_cluster_name }}
    vpc_id: "{{ fusee_aws_subnets.subnets[0].vpc_id }}"
    rules: "{{ fusee_aws_rules + ([fusee_aws_app_rule] if fusee_aws_app_cidrs else []) }}"
  register: fusee_aws_security_group

- name: Create the instances and the inventory
  when: not ansible_check_mode
  block:
    - name: Launch the instances that do not exist
      amazon.aws.ec2_instance:
        name: "{{ fusee_cluster_name }}-{{ item }}"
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
          partition_number: "{{ item if fusee_aws_has_partitions else omit }}"
        metadata_options:
          http_tokens: required
        tags:
          fusee-cluster: "{{ fusee_cluster_name }}"
        purge_tags: false
      loop: "{{ fusee_aws_numbers }}"
      register: fusee_aws_instances

    - name: Write the inventory
      ansible.builtin.template:
        src: hosts.yml.j2
        dest: "{{ fusee_aws_inventory_file }}"
        mode: "0644"
        backup: true
