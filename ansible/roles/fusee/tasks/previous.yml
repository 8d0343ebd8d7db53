---
- name: Stop the failed release
  ansible.builtin.systemd_service:
    name: fusee
    state: stopped

- name: Restore the previous release and configuration
  fusee.cluster.activation:
    root: "{{ fusee_root }}"
    release: "{{ fusee_activation.previous.release }}"
    config: "{{ fusee_activation.previous.config }}"
    unit: "{{ fusee_activation.previous.unit }}"
    fleets: "{{ fusee_activation.previous.fleets }}"
  when: fusee_activation.previous is defined

- name: Start the previous release
  ansible.builtin.systemd_service:
    name: fusee
    state: started
