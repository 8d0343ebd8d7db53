---
fusee_cli: /usr/local/bin/fusee
fusee_seeds: "{{ fusee_members | map(attribute='peer') | list }}"
fusee_config_text: "{{ lookup('ansible.builtin.template', 'fusee.toml.j2') }}"
fusee_unit_text: "{{ lookup('ansible.builtin.template', 'fusee.service.j2') }}"
# The release that this play has built or chosen, or else the one that the host runs.
fusee_target_release: "{{ fusee_built.release | default(fusee_host.current_release) }}"
fusee_backup_credentials_path: /etc/fusee/backup-credentials.toml
fusee_backup_is_verified_here: >-
  {{ fusee_backup_url | length > 0 and fusee_backup_verify_calendar | length > 0
     and inventory_hostname == groups['fusee'][0] }}
fusee_config_path: /etc/fusee/fusee.toml
fusee_keys_dir: /etc/fusee/payload-keys
fusee_key_file: "{{ fusee_keys_dir }}/{{ (fusee_encryption_keys | map('trim') | join(' ') | hash('sha256'))[:16] }}.keys"
# The content of Fusee's extra `backup`. Naming the extra could make pip look for Fusee in an index.
fusee_backup_requirements: ["obstore>=0.12.1,<0.13"]
