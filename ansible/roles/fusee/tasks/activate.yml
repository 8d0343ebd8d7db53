---
- name: Activate the release and the configuration, unless the replica runs
  fusee.cluster.activation:
    root: "{{ fusee_root }}"
    release: "{{ fusee_target_release }}"
    config: "{{ fusee_config_text }}"
    unit: "{{ fusee_unit_text }}"
    fleets: "{{ fusee_fleet_unit_texts }}"
  register: fusee_activation
