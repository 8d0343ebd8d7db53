---
# After an unreachable host, Ansible goes on to the next batch and play despite any_errors_fatal.
- name: Stop after a host that did not finish
  ansible.builtin.fail:
    msg: >-
      {{ fusee_unfinished[0] }} became unreachable, so no later host was stopped. Bring it back, start
      its replica with fusee.cluster.deploy if it is stopped, and run this again.
  vars:
    fusee_unfinished: >-
      {{ fusee_expected | default(groups.fusee_rolling | default([])) | map('extract', hostvars)
         | selectattr('fusee_restarted', 'undefined') | map(attribute='inventory_hostname') | list }}
  when:
    - not ansible_check_mode
    - fusee_unfinished | length > 0
