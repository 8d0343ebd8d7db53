---
- name: Read the authority
  fusee.cluster.authority:
    directory: "{{ fusee_pki_dir }}"
    cluster: "{{ fusee_cluster_name }}"
    state: "{{ 'present' if fusee_pki_is_first else 'existing' }}"
  check_mode: true
  changed_when: false
  when: inventory_hostname == ansible_play_hosts[0]
  register: fusee_pki_found

- name: Refuse an installed certificate that is not valid
  ansible.builtin.fail:
    msg: The certificate on {{ inventory_hostname }} {{ fusee_pki_problem }}. Run fusee.cluster.rotate_certificates.
  vars:
    fusee_pki_problem: "{{ fusee_host.certificate | fusee.cluster.certificate_problem(fusee_pki_authority, fusee_me.dns_name) }}"
  when:
    - fusee_host.certificate | length > 0
    - fusee_pki_problem | length > 0

- name: Check the provided certificate
  ansible.builtin.import_tasks: provided.yml
  when: fusee_host.certificate | length == 0
