---
# Install or upgrade the step workers, one host at a time. A step that is cut off runs elsewhere.
- name: Deploy the step workers
  hosts: fusee_step_workers
  gather_facts: false
  become: true
  serial: 1
  any_errors_fatal: true
  roles:
    - fusee.cluster.fusee_step_worker
