---
- name: Create the service's user
  ansible.builtin.user:
    name: "{{ fusee_step_worker_user }}"
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin

- name: Create the directories
  ansible.builtin.file:
    path: "{{ item.path }}"
    state: directory
    mode: "{{ item.mode }}"
  loop:
    - {path: /etc/fusee-work, mode: "0755"}
    - {path: "{{ fusee_step_worker_markers_dir }}", mode: "0700"}
    - {path: "{{ fusee_step_worker_root }}/releases", mode: "0755"}

- name: Find the installed releases
  ansible.builtin.find:
    paths: "{{ fusee_step_worker_root }}/releases"
    patterns: .complete
    hidden: true
    recurse: true
    depth: 2
  register: fusee_step_worker_releases

- name: Build the release beside the running one
  fusee.cluster.release:
    root: "{{ fusee_step_worker_root }}"
    installed: "{{ fusee_step_worker_releases.files | map(attribute='path') | map('dirname') | map('basename') | list }}"
    wheel_dir: "{{ fusee_step_worker_wheel_dir }}"
    requirements: "{{ fusee_step_worker_requirements }}"
    pip_arguments: "{{ fusee_step_worker_pip_arguments }}"
    python: "{{ fusee_step_worker_python }}"
    keep: 3
  register: fusee_step_worker_built

- name: Find the revisions that the step workers have started with
  ansible.builtin.find:
    paths: "{{ fusee_step_worker_markers_dir }}"
  register: fusee_step_worker_started

# This comes before any file changes, because systemd may restart a step worker at any time.
- name: Forget the other revisions
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: >-
    {{ fusee_step_worker_started.files | map(attribute='path')
       | reject('contains', '/' ~ fusee_step_worker_revision ~ '-') | list }}

- name: Install the credentials
  ansible.builtin.copy:
    content: "{{ item.content }}\n"
    dest: /etc/fusee-work/{{ item.name }}
    owner: "{{ fusee_step_worker_user }}"
    mode: "0400"
  loop: "{{ fusee_step_worker_credential_files }}"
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
  when: not ansible_check_mode
  block:
    # A loop over a single task would go on after a failure, and take every step worker down.
    - name: Start or restart the step workers, one at a time
      ansible.builtin.include_tasks: service.yml
      loop: "{{ fusee_step_worker_services }}"
      loop_control:
        loop_var: fusee_step_worker_service

    - name: Stop the step workers beyond that number
      ansible.builtin.systemd_service:
        name: "{{ item }}"
        state: stopped
        enabled: false
      loop: >-
        {{ fusee_step_worker_enabled.files | map(attribute='path') | map('basename')
           | reject('in', fusee_step_worker_services) | list }}
