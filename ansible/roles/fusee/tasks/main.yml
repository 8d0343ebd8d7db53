---
- name: Install the system packages
  ansible.builtin.apt:
    name: "{{ fusee_host.missing_packages }}"
    update_cache: true
    install_recommends: false
  when:
    - fusee_host.missing_packages | length > 0
    - not ansible_check_mode

- name: Create the service's user
  ansible.builtin.user:
    name: "{{ fusee_user }}"
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin

- name: Create the configuration directory
  ansible.builtin.file:
    path: /etc/fusee
    state: directory
    mode: "0755"

- name: Install the encryption keys
  ansible.builtin.import_tasks: keys.yml

- name: Build the release
  ansible.builtin.import_tasks: release.yml

- name: Set up the backup
  ansible.builtin.import_tasks: backup.yml
