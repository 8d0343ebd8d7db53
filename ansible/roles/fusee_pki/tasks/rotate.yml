---
# Every host finishes a task before any host begins the next, and a failure ends the play. So each
# installed certificate is trusted by all hosts at all times, and the play can be run again after an
# interruption. It needs no healthy group, because it also repairs expired certificates.
- name: Refuse a host that is not deployed
  ansible.builtin.fail:
    msg: "{{ inventory_hostname }} has no certificate to rotate. Run fusee.cluster.deploy or fusee.cluster.replace_replica first."
  when: fusee_host.certificate | length == 0

- name: Read the authority, or replace it
  fusee.cluster.authority:
    directory: "{{ fusee_pki_dir }}"
    cluster: "{{ fusee_cluster_name }}"
    state: "{{ 'new' if fusee_pki_new_authority | bool and fusee_pki_mode == 'managed' else 'existing' }}"
  when: inventory_hostname == ansible_play_hosts[0]
  register: fusee_pki_found

- name: Check the provided certificate
  ansible.builtin.import_tasks: provided.yml

- name: Trust the old and the new authority
  ansible.builtin.copy:
    content: "{{ (fusee_pki_hosts | map(attribute='trust') | list + [fusee_pki_authority]) | fusee.cluster.trust_bundle }}"
    dest: /etc/fusee/tls/ca.pem
    mode: "0644"

- name: Issue the new certificate
  ansible.builtin.import_tasks: issue.yml

- name: Check that the replica presents the new certificate
  fusee.cluster.key_pair:
    state: served
    name: "{{ fusee_me.name }}"
    endpoint: "{{ fusee_me.peer }}"

- name: Keep the old authority if a host has dropped out
  ansible.builtin.fail:
    msg: A host did not get its new certificate. Bring it back and run this again.
  when: ansible_play_hosts | length < fusee_members | length

- name: Trust only the new authority
  ansible.builtin.copy:
    content: "{{ [fusee_pki_authority] | fusee.cluster.trust_bundle }}"
    dest: /etc/fusee/tls/ca.pem
    mode: "0644"
