---
- name: Refuse a provided certificate that is not valid
  ansible.builtin.fail:
    msg: "{{ fusee_pki_dir }}/{{ fusee_me.name }}.pem {{ fusee_pki_problem }}. Supply a valid certificate."
  vars:
    fusee_pki_problem: >-
      {{ fusee_pki_provided | fusee.cluster.certificate_problem(fusee_pki_authority, fusee_me.dns_name)
         if fusee_pki_provided else 'is missing' }}
  when:
    - fusee_pki_mode == 'provided'
    - fusee_pki_problem | length > 0
