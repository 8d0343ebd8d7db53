---
fusee_step_worker_services: >-
  {{ ['fusee-work@'] | product(range(1, fusee_step_worker_processes | int + 1), ['.service'])
     | map('join') | list }}
fusee_step_worker_credential_files:
  - name: token
    content: "{{ fusee_step_worker_token }}"
  - name: payload.keys
    content: "{{ fusee_step_worker_encryption_keys | map('trim') | join('\n') }}"
  - name: ca.pem
    content: "{{ lookup('ansible.builtin.file', fusee_step_worker_ca_file) if fusee_step_worker_ca_file else '' }}"
# A digest of everything that a step worker reads only when it starts.
fusee_step_worker_revision: >-
  {{ ([fusee_step_worker_built.release, lookup('ansible.builtin.template', 'fusee-work@.service.j2')]
      + fusee_step_worker_credential_files | map(attribute='content') | list)
     | join(' ') | hash('sha256') | truncate(16, true, '') }}
# A file REVISION-SERVICE here says that the service has started since that revision was installed.
# The next play thereby finds the services that an interrupted one did not reach.
fusee_step_worker_markers_dir: /etc/fusee-work/started
fusee_step_worker_has_changed: >-
  {{ fusee_step_worker_link is changed or fusee_step_worker_unit is changed
     or fusee_step_worker_credentials is changed }}
