---
- name: Build the release beside the running one
  fusee.cluster.release:
    root: "{{ fusee_root }}"
    installed: "{{ fusee_host.releases }}"
    release: "{{ fusee_release }}"
    wheel_dir: "{{ fusee_wheel_dir }}"
    requirements: "{{ fusee_all_requirements }}"
    requirements_file: "{{ fusee_requirements_file }}"
    pip_arguments: "{{ fusee_pip_arguments }}"
    python: "{{ fusee_python }}"
    keep: "{{ fusee_releases_kept }}"
  register: fusee_built
