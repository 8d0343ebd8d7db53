---
# meta/argument_specs.yml describes each variable.
fusee_step_worker_token: ""
fusee_step_worker_ca_file: ""
fusee_step_worker_encryption_keys: []
fusee_step_worker_processes: 1
fusee_step_worker_slots: 1
fusee_step_worker_drain_s: 30
fusee_step_worker_wheel_dir: "{{ fusee_wheel_dir | default(inventory_dir ~ '/wheels') }}"
fusee_step_worker_requirements: "{{ fusee_requirements | default([]) }}"
fusee_step_worker_pip_arguments: "{{ fusee_pip_arguments | default([]) }}"
fusee_step_worker_python: python3.15
fusee_step_worker_environment: {}
fusee_step_worker_unit_options: {}
fusee_step_worker_user: fusee-work
fusee_step_worker_root: /opt/fusee-work
