---
- name: Issue a certificate from the managed authority
  when:
    - fusee_pki_mode == 'managed'
    - not ansible_check_mode
  block:
    - name: Generate a key on the host
      fusee.cluster.key_pair:
        state: requested
        name: "{{ fusee_me.name }}"
      register: fusee_pki_request

    - name: Sign the request on the controller
      fusee.cluster.sign_request:
        directory: "{{ fusee_pki_dir }}"
        request: "{{ fusee_pki_request.request }}"
        dns_name: "{{ fusee_me.dns_name }}"
        days: "{{ fusee_pki_days }}"
      register: fusee_pki_signed

    - name: Install the certificate
      fusee.cluster.key_pair:
        state: installed
        name: "{{ fusee_me.name }}"
        group: "{{ fusee_user }}"
        certificate: "{{ fusee_pki_signed.pem }}"

# The module marks the key as a secret, so that its errors can stay visible.
- name: Install the provided certificate and key
  fusee.cluster.key_pair:
    state: installed
    name: "{{ fusee_me.name }}"
    group: "{{ fusee_user }}"
    certificate: "{{ fusee_pki_provided }}"
    key: "{{ lookup('ansible.builtin.file', fusee_pki_dir ~ '/' ~ fusee_me.name ~ '.key') }}"
  when: fusee_pki_mode == 'provided'
