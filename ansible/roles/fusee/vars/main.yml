---
fusee_cli: /usr/local/bin/fusee
fusee_seeds: "{{ fusee_members | map(attribute='peer') | list }}"
fusee_shop_command: uvicorn shop.app:app --host 0.0.0.0 --port {{ fusee_app_port }} --no-access-log
# Ansible validates fusee_command before the inventory check has set fusee_me.
fusee_default_fleet_command: >-
  fusee run {{ fusee_workflows }} --workers {{ fusee_workers }}
  --worker-health {{ fusee_me.url_host | default('') }}:{{ fusee_worker_health_port }}
fusee_workers_command: "{{ fusee_default_fleet_command if fusee_default_fleet | bool else 'fusee server' }}"
fusee_worker_count: "{{ fusee_fleets | fusee.cluster.workers_per_host(fusee_workers, fusee_default_fleet | bool) }}"
# Their health ports follow those of the default fleet.
fusee_fleet_workers: >-
  {{ fusee_fleets | fusee.cluster.fleet_workers(
     fusee_workers, fusee_workflows, fusee_worker_health_port | int + (fusee_workers | int if fusee_default_fleet | bool else 0)) }}
fusee_worker_ports: >-
  {{ [fusee_server_port] + range(fusee_worker_health_port | int, fusee_worker_health_port | int + fusee_worker_count | int) | list
     if fusee_workers | int else [] }}
fusee_config_text: "{{ lookup('ansible.builtin.template', 'fusee.toml.j2') }}"
fusee_unit_text: "{{ lookup('ansible.builtin.template', 'fusee.service.j2') }}"
fusee_fleet_unit_texts: >-
  {%- set texts = {} -%}
  {%- for worker in fusee_fleet_workers -%}
  {%- set _ = texts.update({worker.name: lookup('ansible.builtin.template', 'fusee-fleet.service.j2', template_vars={'worker': worker})}) -%}
  {%- endfor -%}
  {{ texts }}
# Servers whose fleets all have 0 workers are as healthy as the inventory lets them be.
fusee_expects_workers: "{{ fusee_worker_count | int > 0 or not fusee_fleets }}"
# The release that this play has built or chosen, or else the one that the host runs.
fusee_target_release: "{{ fusee_built.release | default(fusee_host.current_release) }}"
fusee_backup_credentials_path: /etc/fusee/backup-credentials.toml
# Empty unless the backup goes to a directory.
fusee_backup_dir: "{{ fusee_backup_url | regex_replace('^file://', '') if fusee_backup_url is match('(file://)?/') else '' }}"
fusee_backup_is_verified_here: >-
  {{ fusee_backup_url | length > 0 and fusee_backup_verify_calendar | length > 0
     and inventory_hostname == groups['fusee'][0] }}
fusee_config_path: /etc/fusee/fusee.toml
fusee_keys_dir: /etc/fusee/payload-keys
fusee_key_file: "{{ fusee_keys_dir }}/{{ (fusee_encryption_keys | map('trim') | join(' ') | hash('sha256'))[:16] }}.keys"
# The contents of Fusee's extras. Naming an extra could make pip look for Fusee in an index.
fusee_backup_requirements: ["obstore>=0.12.1,<0.13"]
fusee_web_requirements: ["starlette>=1.0", "jinja2>=3.1.6", "uvicorn>=0.36", "httptools>=0.9"]
fusee_serves_web: >-
  {{ [fusee_environment.FUSEE_API | default(fusee_config.api) | default(false),
      fusee_environment.FUSEE_UI | default(fusee_config.ui) | default(false)]
     | select | map('string') | map('lower') | reject('in', ['false', 'no', 'off', '0']) | list | length > 0 }}
fusee_all_requirements: >-
  {{ fusee_requirements + (fusee_backup_requirements if fusee_backup_url else [])
     + (fusee_web_requirements if fusee_serves_web else []) }}
