---
- name: Create the authority of a new group
  fusee.cluster.authority:
    directory: "{{ fusee_pki_dir }}"
    cluster: "{{ fusee_cluster_name }}"
    state: "{{ 'present' if fusee_pki_is_first else 'existing' }}"
  when: inventory_hostname == ansible_play_hosts[0]
  register: fusee_pki_found

- name: Give a new host its certificate
  when: fusee_host.certificate | length == 0
  block:
    - name: Create the certificate directory
      ansible.builtin.file:
        path: /etc/fusee/tls
        state: directory
        group: "{{ fusee_user }}"
        mode: "0750"

    - name: Trust the authority
      ansible.builtin.copy:
        content: "{{ [fusee_pki_authority] | fusee.cluster.trust_bundle }}"
        dest: /etc/fusee/tls/ca.pem
        mode: "0644"

    - name: Issue the certificate
      ansible.builtin.import_tasks: issue.yml
