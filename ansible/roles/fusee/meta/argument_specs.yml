---
argument_specs:
  main:
    short_description: Install, start and restart an application that embeds a Fusee replica
    options: &options
      fusee_cluster_name:
        description: The name of the cluster, in certificates and metrics.
        type: str
        required: true
      fusee_address:
        description: Per host, the address at which the other replicas reach it. By default ansible_host.
        type: str
      fusee_replica_name:
        description: Per host, the name of its replica. By default the inventory name up to the first dot.
        type: str
      fusee_failure_domain:
        description: Per host, its rack, partition or zone.
        type: str
      fusee_wheel_dir:
        description: A directory on the controller. Every wheel in it is installed.
        type: path
      fusee_requirements:
        description: More pip requirements, such as 'shop @ git+URL@COMMIT'.
        type: list
        elements: str
        default: []
      fusee_requirements_file:
        description: A pip requirements file on the controller.
        type: path
        default: ""
      fusee_pip_arguments:
        description: More arguments for pip install, such as --no-index.
        type: list
        elements: str
        default: []
      fusee_release:
        description: The ID of an installed release to use instead of building one.
        type: str
        default: ""
      fusee_releases_kept:
        description: How many releases stay on a host, besides the running one.
        type: int
        default: 3
      fusee_python:
        description: The interpreter of the application, which must be Python 3.15.
        type: str
        default: python3.15
      fusee_packages:
        description: Debian packages to install. Add git for git requirements.
        type: list
        elements: str
        default: [openssl]
      fusee_workers:
        description: With 1 to 64, each host runs a server and this many workers, instead of an application that embeds a replica.
        type: int
        default: 0
      fusee_workflows:
        description: With fusee_workers, the workflows to run, as MODULE:ATTR.
        type: str
        default: shop.workflows:WORKFLOWS
      fusee_fleets:
        description: With fusee_workers, up to 32 further sets of workers on each host, each with its own workflows.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: The name of the fleet, in lower-case letters, digits and inner hyphens.
            type: str
            required: true
          workers:
            description: How many workers each host runs, from 0 to 64. By default fusee_workers.
            type: int
          workflows:
            description: The workflows to run, as MODULE:ATTR. By default fusee_workflows.
            type: str
          command:
            description: The command of one worker, instead of workflows. A relative program comes from the release.
            type: str
          build:
            description: The name of the fleet's code. By default the release's ID, unless the command has an absolute path.
            type: str
          environment:
            description: Environment variables, which are added to fusee_environment.
            type: dict
          unit_options:
            description: Settings for the [Service] section of each worker, such as MemoryMax, which are added to fusee_unit_options.
            type: dict
      fusee_default_fleet:
        description: Run the workers of fusee_workers and fusee_workflows beside fusee_fleets, as the fleet 'default'.
        type: bool
        default: true
      fusee_command:
        description: The command of the service. A relative program comes from the release. By default the example shop, or the server and its workers.
        type: str
      fusee_app_port:
        description: The port that the application opens, or 0 if it has none. By default 8000, or 0 with fusee_workers.
        type: int
      fusee_environment:
        description: Environment variables of the service. Every user of the host can read them.
        type: dict
        default: {}
      fusee_config:
        description: More settings for fusee.toml, with those of its tables below keys such as cluster and web. A null value restores Fusee's default.
        type: dict
        default: {}
      fusee_encryption_keys:
        description: The keys of payload encryption, in base64 or hexadecimal. The first encrypts, and all decrypt.
        type: list
        elements: str
        default: []
        no_log: true
      fusee_allow_key_removal:
        description: Accept a list of encryption keys that lacks a key which a replica has.
        type: bool
        default: false
      fusee_unit_options:
        description: More settings for the [Service] section of the unit.
        type: dict
        default: {}
      fusee_user:
        description: The system user and group of the service.
        type: str
        default: fusee
      fusee_root:
        description: Where the releases are installed.
        type: path
        default: /opt/fusee
      fusee_data_dir:
        description: The replica's data directory.
        type: path
        default: /var/lib/fusee/data
      fusee_peer_port:
        description: The port for replication and for the fusee command.
        type: int
        default: 7001
      fusee_health_port:
        description: The port for probes and metrics.
        type: int
        default: 7003
      fusee_server_port:
        description: With fusee_workers, the port to which workers and clients connect.
        type: int
        default: 7002
      fusee_worker_health_port:
        description: The port for the probes and metrics of a host's first worker. The others use the following ports.
        type: int
        default: 7010
      fusee_round_trip_max_us:
        description: The longest round trip between replicas that a new replica accepts.
        type: int
        default: 2000
      fusee_allow_shared_failure_domain:
        description: Accept two replicas in one failure domain or on one machine.
        type: bool
        default: false
      fusee_balancer_wait_s:
        description: How long a drained replica keeps serving while the load balancer notices.
        type: int
        default: 5
      fusee_timeout_s:
        description: How long to wait for a service to start, and for the group to become healthy.
        type: int
        default: 120
      fusee_finalize_upgrade:
        description: Raise the format level at the end of a rolling upgrade.
        type: bool
        default: false
      fusee_replace_member:
        description: The name of the lost replica, if the new host's replica has another name.
        type: str
        default: ""
      fusee_replace_timeout_s:
        description: How long a new replica may take to copy the run store and the log, also when a group starts from a directory.
        type: int
        default: 3600
      fusee_found_from:
        description: The name of the replica whose directory a new group starts with, such as a restored one.
        type: str
        default: ""
      fusee_backup_url:
        description: Where the backup goes, such as s3://bucket/prefix. Empty turns the backup off.
        type: str
        default: ""
      fusee_backup_endpoint:
        description: The object store's URL, if it is not the cloud provider's own.
        type: str
        default: ""
      fusee_backup_region:
        description: The region of an S3 bucket.
        type: str
        default: ""
      fusee_backup_path_style:
        description: Name an S3 bucket in the path of a request, not in its host name.
        type: bool
        default: true
      fusee_backup_credentials:
        description: The store's credentials, such as access_key_id and secret_access_key. Empty uses the host's identity.
        type: dict
        default: {}
      fusee_backup_retention:
        description: How far back a restore can go.
        type: str
        default: 7d
      fusee_backup_verify_calendar:
        description: When the first host verifies the backup, as a systemd calendar event. Empty turns that off.
        type: str
        default: daily
      fusee_restore_time:
        description: The time to restore to, with its zone. By default the newest state is restored.
        type: str
        default: ""
      fusee_restore_op:
        description: The batch to restore to, instead of a time.
        type: raw
        default: ""
      fusee_restore_group_id:
        description: The ID of the group to restore, if the location has several.
        type: str
        default: ""
  inventory:
    short_description: Check the variables and the inventory before any connection
    options: *options
