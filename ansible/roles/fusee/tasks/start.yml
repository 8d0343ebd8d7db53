---
- name: Activate the release
  ansible.builtin.import_tasks: activate.yml

- name: Report changes that need a restart
  ansible.builtin.debug:
    msg: >-
      The running replica keeps its old {{ fusee_activation.pending | join(' and ') }}. Apply the
      change with fusee.cluster.rolling_upgrade.
  when: fusee_activation.pending | length > 0

- name: Start the replica
  ansible.builtin.import_tasks: service.yml
