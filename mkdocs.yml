# The manual as a site. `make docs` builds it into build/site.
site_name: Fusee
site_description: Durable execution for Python, TypeScript, Go, Java and Rust
site_dir: build/site
strict: true
use_directory_urls: false  # so that the pages also open without a web server
hooks:
  - docs/site_files.py  # makes the paths below relative to the repository
  - docs/llms.py
watch: [fusee, README.md]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false  # no web fonts: the site requests nothing from other origins
  features: [navigation.tabs, navigation.footer, content.code.copy, content.tabs.link]
  palette: {primary: blue grey}
extra:
  generator: false
extra_css: [docs/site.css]

markdown_extensions:
  - admonition
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tabbed: {alternate_style: true}
  - toc: {permalink: true, toc_depth: 3}

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [.]
          options:
            docstring_style: google
            docstring_section_style: list
            filters: ["!^_"]  # docs/api/ also hides members that only Fusee itself uses
            inherited_members: true
            line_length: 88
            members_order: source
            merge_init_into_class: true
            separate_signature: true
            show_attribute_values: false
            show_if_no_docstring: true
            show_root_full_path: false
            show_root_heading: true
            show_signature_annotations: true
            show_source: false
            signature_crossrefs: true

# Pages about a part of the repository, which the site holds because the manual links to them.
not_in_nav: |
  /ansible/
  /bench/
  /cluster/
  /conformance/
  /docs/internals/
  /protocol/
  /sim/
  /tests/
  /tla/

nav:
  - Start:
      - Why Fusee: README.md
      - docs/start/quickstart.md
      - docs/start/replay.md
      - docs/start/replicas.md
  - Build:
      - docs/guide/workflows.md
      - docs/guide/steps.md
      - docs/guide/timers.md
      - docs/guide/messages.md
      - docs/guide/children.md
      - docs/guide/cancellation.md
      - docs/guide/queues.md
      - docs/guide/schedules.md
      - docs/guide/streams.md
      - docs/guide/values.md
      - docs/guide/testing.md
      - docs/guide/changing-code.md
  - Integrate:
      - docs/integrate/web.md
      - docs/integrate/spring-boot.md
      - docs/integrate/sqlalchemy.md
      - docs/integrate/django.md
      - docs/integrate/django-tasks.md
      - docs/integrate/agents.md
      - docs/integrate/remote-steps.md
      - docs/integrate/http.md
      - docs/integrate/recipes.md
      - A tutorial with FastAPI: docs/tutorial.md
      - From other engines:
          - docs/migrate/from-temporal.md
          - docs/migrate/from-dbos.md
          - docs/migrate/from-restate.md
          - docs/migrate/from-celery.md
      - Examples:
          - examples/shop/README.md
          - examples/flask_expenses/README.md
          - examples/django_signup/README.md
          - examples/ledger/README.md
          - examples/agent/README.md
          - examples/ai_chat/README.md
          - examples/typescript_shop/README.md
          - examples/go_shop/README.md
          - examples/java_shop/README.md
          - examples/rust_shop/README.md
          - examples/five_languages/README.md
          - examples/node_step/README.md
          - examples/manual/README.md
  - Run:
      - docs/run/modes.md
      - docs/run/placement.md
      - docs/run/production.md
      - docs/install.md
      - docs/run/operating.md
      - docs/run/cluster.md
      - docs/run/ansible.md
      - docs/run/kubernetes.md
      - Security:
          - SECURITY.md
          - docs/run/encryption.md
          - docs/run/web-access.md
      - docs/monitoring.md
      - docs/run/tracing.md
      - docs/run/web-ui.md
      - docs/run/backup.md
      - docs/run/storage.md
      - docs/run/erasing.md
      - Upgrading:
          - docs/run/upgrading.md
          - docs/run/upgrading/open-runs.md
  - Fix:
      - docs/fix/troubleshooting.md
      - docs/fix/fixing-runs.md
      - docs/fix/debugging.md
      - docs/fix/clocks.md
      - docs/fix/diagnostics.md
      - docs/fix/diagnostic-codes.md
  - Reference:
      - docs/index.md
      - Exact rules:
          - docs/reference/workflows.md
          - docs/reference/step-functions.md
          - docs/reference/heartbeats.md
          - docs/reference/errors.md
          - docs/reference/values.md
          - docs/reference/signals.md
          - docs/reference/updates.md
          - docs/reference/completions.md
          - docs/reference/streams.md
          - docs/reference/children.md
          - docs/reference/controlling-runs.md
          - docs/reference/queues.md
          - docs/reference/limits.md
          - docs/reference/schedules.md
          - docs/reference/search.md
          - docs/reference/interceptors.md
          - docs/reference/testing.md
          - docs/reference/mistakes.md
          - docs/reference/changing-code.md
          - docs/reference/sync.md
          - docs/reference/database.md
          - docs/reference/remote-steps.md
          - docs/reference/agents.md
          - docs/reference/pydantic-ai.md
          - docs/reference/openai-agents.md
          - docs/reference/langgraph.md
          - docs/reference/ai-sdk.md
      - Languages:
          - docs/languages/index.md
          - docs/languages/rules.md
          - docs/languages/typescript.md
          - docs/languages/typescript-testing.md
          - docs/languages/typescript-threads.md
          - docs/languages/typescript-tools.md
          - docs/languages/go.md
          - docs/languages/java.md
          - docs/languages/rust.md
      - Python API:
          - docs/api/engine.md
          - docs/api/workflows.md
          - docs/api/errors.md
          - docs/api/testing.md
          - docs/api/database.md
          - docs/api/pydantic-ai.md
          - docs/api/openai-agents.md
          - docs/api/langgraph.md
      - docs/reference/http-api.md
      - docs/reference/cli.md
      - docs/reference/configuration.md
      - docs/reference/metrics.md
      - Glossary: docs/reference/concepts.md
      - docs/reference/compatibility.md
      - CHANGELOG.md
      - docs/roadmap.md
  - Contribute:
      - CONTRIBUTING.md
      - ARCHITECTURE.md
      - Protocols:
          - docs/contribute/host-protocol.md
          - docs/contribute/step-protocol.md
      - docs/performance.md
      - docs/contribute/how-fusee-is-tested.md
      - docs/contribute/releasing.md
