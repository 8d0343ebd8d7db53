---
argument_specs:
  main:
    short_description: Install an application and run its step workers
    options:
      fusee_step_worker_module:
        description: The module that defines or imports the steps.
        type: str
        required: true
      fusee_step_worker_pools:
        description: The pools that this host serves.
        type: list
        elements: str
        required: true
      fusee_step_worker_urls:
        description: The addresses of the HTTP API, one for each replica.
        type: list
        elements: str
        required: true
      fusee_step_worker_token:
        description: A token with the role work. Keep it in Ansible Vault.
        type: str
        default: ""
      fusee_step_worker_ca_file:
        description: A file on the controller with the authority of the API's certificate.
        type: str
        default: ""
      fusee_step_worker_encryption_keys:
        description: The keys of payload encryption, if the API does not decrypt.
        type: list
        elements: str
        default: []
      fusee_step_worker_processes:
        description: How many step workers run on the host.
        type: int
        default: 1
      fusee_step_worker_slots:
        description: How many steps each of them runs at a time.
        type: int
        default: 1
      fusee_step_worker_drain_s:
        description: How long running steps may go on when a step worker stops.
        type: int
        default: 30
      fusee_step_worker_wheel_dir:
        description: The directory of the wheels on the controller.
        type: path
      fusee_step_worker_requirements:
        description: Further lines for pip.
        type: list
        elements: str
      fusee_step_worker_pip_arguments:
        description: More arguments for pip.
        type: list
        elements: str
      fusee_step_worker_python:
        description: The interpreter of the environment, which must be Python 3.15.
        type: str
        default: python3.15
      fusee_step_worker_environment:
        description: Environment variables of the service.
        type: dict
        default: {}
      fusee_step_worker_unit_options:
        description: Further settings for the unit's section Service.
        type: dict
        default: {}
      fusee_step_worker_user:
        description: The user of the service.
        type: str
        default: fusee-work
      fusee_step_worker_root:
        description: The installation directory.
        type: path
        default: /opt/fusee-work
