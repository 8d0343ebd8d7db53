---
# Install or upgrade the step workers, one host at a time. A step that is cut off runs elsewhere.
- name: Deploy the step workers
  hosts: fusee_step_workers
  gather_facts: false
  become: true
  serial: 1
  any_errors_fatal: true
  pre_tasks:
    # After an unreachable host, Ansible goes on to the next one despite any_errors_fatal.
    - name: Stop after a host that did not finish
      ansible.builtin.fail:
        msg: >-
          {{ fusee_unfinished[0] }} became unreachable, so no later host was changed. Bring it back,
          or leave it out with --limit, and run this again.
      vars:
        fusee_unfinished: >-
          {{ ansible_play_hosts_all[:ansible_play_hosts_all.index(inventory_hostname)] | map('extract', hostvars)
             | selectattr('fusee_step_workers_done', 'undefined') | map(attribute='inventory_hostname') | list }}
      when: fusee_unfinished | length > 0
  roles:
    - fusee.cluster.fusee_step_worker
  post_tasks:
    - name: Record that the host has finished
      ansible.builtin.set_fact:
        fusee_step_workers_done: true
