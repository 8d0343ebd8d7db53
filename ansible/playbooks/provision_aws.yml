---
# Create a placement group, a security group and the instances, and write their inventory. Needs the
# collection amazon.aws and boto3. Credentials come from the usual AWS variables or profile.
- name: Provision the hosts on AWS
  hosts: localhost
  gather_facts: false
  any_errors_fatal: true
  connection: local
  module_defaults:
    group/amazon.aws.aws:
      region: "{{ fusee_aws_region | default(omit) }}"
      endpoint_url: "{{ fusee_aws_endpoint_url | default(omit) }}"
  tasks:
    - name: Create the resources
      ansible.builtin.import_role:
        name: fusee.cluster.fusee_aws
