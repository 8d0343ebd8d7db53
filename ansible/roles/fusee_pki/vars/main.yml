---
fusee_pki_hosts: "{{ ansible_play_hosts | map('extract', hostvars, 'fusee_host') | list }}"
# One host acts for the play, because all hosts share the controller's directory.
fusee_pki_authority: "{{ hostvars[ansible_play_hosts[0]].fusee_pki_found.pem }}"
fusee_pki_provided: "{{ lookup('ansible.builtin.file', fusee_pki_dir ~ '/' ~ fusee_me.name ~ '.pem', errors='ignore') or '' }}"
# Only a group that has no certificate yet gets an authority without being asked.
fusee_pki_is_first: >-
  {{ fusee_pki_mode == 'managed' and ansible_play_hosts | length == fusee_members | length
     and fusee_pki_hosts | selectattr('certificate') | list | length == 0 }}
