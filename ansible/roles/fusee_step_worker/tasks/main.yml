---
- name: Install the system packages
  ansible.builtin.apt:
    name: [python3-venv]
    cache_valid_time: 86400
    install_recommends: false
  when: not ansible_check_mode

- name: Create the service's user
  ansible.builtin.user:
    name: "{{ fusee_step_worker_user }}"
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin

- name: Create the directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    mode: "0755"
  loop: [/etc/fusee-work, "{{ fusee_step_worker_root }}/releases"]

- name: Find the installed releases
  ansible.builtin.find:
    paths: "{{ fusee_step_worker_root }}/releases"
    patterns: .complete
    hidden: true
    recurse: true
    depth: 2
  register: fusee_step_worker_markers

- name: Build the release beside the running one
  fusee.cluster.release:
    root: "{{ fusee_step_worker_root }}"
    installed: "{{ fusee_step_worker_markers.files | map(attribute='path') | map('dirname') | map('basename') | list }}"
    wheel_dir: "{{ fusee_step_worker_wheel_dir }}"
    requirements: "{{ fusee_step_worker_requirements }}"
    pip_arguments: "{{ fusee_step_worker_pip_arguments }}"
    python: "{{ fusee_step_worker_python }}"
    keep: 3
  register: fusee_step_worker_built

- name: Install the credentials
  ansible.builtin.copy:
    content: "{{ item.content }}\n"
    dest: /etc/fusee-work/{{ item.name }}
    owner: "{{ fusee_step_worker_user }}"
    mode: "0400"
  loop:
    - name: token
      content: "{{ fusee_step_worker_token }}"
    - name: payload.keys
      content: "{{ fusee_step_worker_encryption_keys | map('trim') | join('\n') }}"
    - name: ca.pem
      content: "{{ lookup('ansible.builtin.file', fusee_step_worker_ca_file) if fusee_step_worker_ca_file else '' }}"
  when: item.content | length > 0
  no_log: true
  register: fusee_step_worker_credentials

- name: Activate the release
  ansible.builtin.file:
    src: "{{ fusee_step_worker_root }}/releases/{{ fusee_step_worker_built.release }}"
    dest: "{{ fusee_step_worker_root }}/current"
    state: link
    force: "{{ ansible_check_mode }}"
  register: fusee_step_worker_link

- name: Install the unit
  ansible.builtin.template:
    src: fusee-work@.service.j2
    dest: /etc/systemd/system/fusee-work@.service
    mode: "0644"
  register: fusee_step_worker_unit

- name: Find the step workers that are enabled
  ansible.builtin.find:
    paths: /etc/systemd/system/multi-user.target.wants
    patterns: fusee-work@*.service
    file_type: link
  register: fusee_step_worker_enabled

- name: Bring the services up to date
  vars:
    fusee_step_worker_services: >-
      {{ ['fusee-work@'] | product(range(1, fusee_step_worker_processes | int + 1), ['.service'])
         | map('join') | list }}
    fusee_step_worker_has_changed: >-
      {{ fusee_step_worker_link is changed or fusee_step_worker_unit is changed
         or fusee_step_worker_credentials is changed }}
  when: not ansible_check_mode
  block:
    - name: Start or restart the step workers, one at a time
      ansible.builtin.systemd_service:
        name: "{{ item }}"
        state: "{{ 'restarted' if fusee_step_worker_has_changed else 'started' }}"
        enabled: true
        daemon_reload: true
      loop: "{{ fusee_step_worker_services }}"

    - name: Stop the step workers beyond that number
      ansible.builtin.systemd_service:
        name: "{{ item }}"
        state: stopped
        enabled: false
      loop: >-
        {{ fusee_step_worker_enabled.files | map(attribute='path') | map('basename')
           | reject('in', fusee_step_worker_services) | list }}
