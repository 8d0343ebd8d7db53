---
# meta/argument_specs.yml describes each variable.
fusee_pki_dir: "{{ inventory_dir }}/pki"
fusee_pki_mode: managed
fusee_pki_days: 365
fusee_pki_new_authority: false
