---
argument_specs:
  main:
    short_description: Create EC2 instances in a placement group and write their inventory
    options:
      fusee_cluster_name:
        description: The name of the cluster, which also names the resources.
        type: str
        required: true
      fusee_aws_subnet_id:
        description: The subnet of the instances, and so their availability zone.
        type: str
        required: true
      fusee_aws_image_id:
        description: An image of Debian 12 or later.
        type: str
        required: true
      fusee_aws_key_name:
        description: The EC2 key pair for SSH.
        type: str
        required: true
      fusee_aws_ssh_cidrs:
        description: The networks that may connect by SSH.
        type: list
        elements: str
        required: true
      fusee_aws_region:
        description: The region, if the AWS profile or variables name none.
        type: str
      fusee_aws_endpoint_url:
        description: Another endpoint of the EC2 API.
        type: str
      fusee_aws_replicas:
        description: The number of instances.
        type: int
        choices: [3, 5]
        default: 3
      fusee_aws_placement_strategy:
        description: Separate racks (partition, spread) or the shortest round trip (cluster).
        type: str
        choices: [partition, spread, cluster]
        default: partition
      fusee_aws_instance_type:
        description: A type with one NVMe instance store.
        type: str
        default: i4i.large
      fusee_aws_ssh_user:
        description: The login of the image.
        type: str
        default: admin
      fusee_aws_public_ip:
        description: Give the instances public addresses and use them for SSH.
        type: bool
        default: false
      fusee_aws_app_cidrs:
        description: The networks that may reach the application, its probes and its metrics.
        type: list
        elements: str
        default: []
      fusee_aws_app_port:
        description: The port of the application.
        type: int
        default: 8000
      fusee_aws_step_worker_cidrs:
        description: The networks that may reach the HTTP API, such as those of the step workers.
        type: list
        elements: str
        default: []
      fusee_aws_api_port:
        description: The port of the HTTP API.
        type: int
        default: 7118
      fusee_aws_new_hosts:
        description: The hosts to launch in place of terminated ones, or although the existing ones differ.
        type: list
        elements: str
        default: []
      fusee_aws_inventory_file:
        description: Where to write the inventory. By default hosts.yml in the working directory.
        type: path
