---
argument_specs:
  main:
    short_description: Issue, install and rotate the certificates of the replicas
    options: &options
      fusee_pki_dir:
        description: A directory on the controller with ca.pem, and ca.key or the provided files.
        type: path
      fusee_pki_mode:
        description: Whether the role signs certificates, or installs NAME.pem and NAME.key from the directory.
        type: str
        choices: [managed, provided]
        default: managed
      fusee_pki_days:
        description: The lifetime of a managed certificate.
        type: int
        default: 365
      fusee_pki_new_authority:
        description: Replace the managed authority during a rotation.
        type: bool
        default: false
  preflight:
    short_description: Check the certificates
    options: *options
  rotate:
    short_description: Rotate the certificates
    options: *options
