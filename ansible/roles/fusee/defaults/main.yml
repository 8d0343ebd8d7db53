---
# meta/argument_specs.yml describes each variable.
fusee_wheel_dir: "{{ inventory_dir }}/wheels"
fusee_requirements: []
fusee_requirements_file: ""
fusee_pip_arguments: []
fusee_release: ""
fusee_releases_kept: 3
fusee_python: python3.15
fusee_packages: [openssl]

fusee_workers: 0
fusee_workflows: shop.workflows:WORKFLOWS
fusee_fleets: []
fusee_default_fleet: true
fusee_command: "{{ fusee_workers_command if fusee_workers | int else fusee_shop_command }}"
fusee_app_port: "{{ 0 if fusee_workers | int else 8000 }}"
fusee_environment: {}
fusee_config: {}
fusee_encryption_keys: []
fusee_allow_key_removal: false
fusee_unit_options: {}

fusee_user: fusee
fusee_root: /opt/fusee
fusee_data_dir: /var/lib/fusee/data
fusee_peer_port: 7001
fusee_health_port: 7003
fusee_server_port: 7002
fusee_worker_health_port: 7010

fusee_round_trip_max_us: 2000
fusee_allow_shared_failure_domain: false
fusee_balancer_wait_s: 5
fusee_timeout_s: 120
fusee_finalize_upgrade: false
fusee_replace_member: ""
fusee_replace_timeout_s: 3600
fusee_found_from: ""

fusee_backup_url: ""
fusee_backup_endpoint: ""
fusee_backup_region: ""
fusee_backup_path_style: true
fusee_backup_credentials: {}
fusee_backup_retention: 7d
fusee_backup_verify_calendar: daily
fusee_restore_time: ""
fusee_restore_op: ""
fusee_restore_group_id: ""
