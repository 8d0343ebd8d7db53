---
- name: Build the release beside the running one
  fusee.cluster.release:
    root: "{{ fusee_root }}"
    installed: "{{ fusee_host.releases }}"
    release: "{{ fusee_release }}"
    wheel_dir: "{{ fusee_wheel_dir }}"
    requirements: "{{ fusee_requirements + (fusee_backup_requirements if fusee_backup_url else []) }}"
    requirements_file: "{{ fusee_requirements_file }}"
    pip_arguments: "{{ fusee_pip_arguments }}"
    python: "{{ fusee_python }}"
    keep: "{{ fusee_releases_kept }}"
  register: fusee_built
