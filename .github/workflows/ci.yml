# The checks themselves are in .ci/run, which also works outside GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      stages: ${{ steps.choose.outputs.stages }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Choose the stages that cover the change, or all of them if there is no base
        id: choose
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        run: |
          choice=all
          if git rev-parse --quiet --verify "$BASE^{commit}"; then choice=--since=$BASE; fi
          stages=$(.ci/run --matrix "$choice")
          echo "stages=$stages" >> "$GITHUB_OUTPUT"

  stage:
    needs: plan
    name: ${{ matrix.stage }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.plan.outputs.stages) }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The compatibility tests run earlier releases from the history.
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/setup-node@v5
        if: contains(matrix.tools, 'node')
        with:
          node-version: "26"
      - uses: actions/setup-go@v6
        if: contains(matrix.tools, 'go')
        with:
          go-version: "1.27"
          cache-dependency-path: go/*/go.sum
      - uses: actions/setup-java@v5
        if: contains(matrix.tools, 'java')
        with:
          distribution: temurin
          java-version: "25"
      - name: Install Maven
        if: contains(matrix.tools, 'maven')
        run: |
          command -v mvn || { sudo apt-get -qq update && sudo apt-get -qq install --no-install-recommends maven; }
          cd "$RUNNER_TEMP"
          mvn --batch-mode --quiet dependency:copy -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin -DoutputDirectory=.
          tar -xzf apache-maven-3.10.3-bin.tar.gz
          echo "$PWD/apache-maven-3.10.3/bin" >> "$GITHUB_PATH"
      - name: Install Rust
        if: contains(matrix.tools, 'rust')
        run: |
          rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt
          rustup default 1.100
      - name: Install strace, allow user namespaces, and let kind watch enough files
        run: |
          sudo apt-get -qq update
          sudo apt-get -qq install --no-install-recommends strace
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          sudo sysctl fs.inotify.max_user_instances=1024 fs.inotify.max_user_watches=524288
      # The lab of `make demo-kubernetes` needs cgroup v1, which this runner lacks.
      - uses: helm/kind-action@v1
        id: kind
        if: matrix.stage == 'kubernetes'
        with:
          cluster_name: fusee
          config: .github/kind.yml
          registry: true
      - uses: azure/setup-helm@v5
        if: matrix.stage == 'kubernetes'
      - name: Give the demo that cluster
        if: matrix.stage == 'kubernetes'
        env:
          REGISTRY: ${{ steps.kind.outputs.LOCAL_REGISTRY }}
        run: echo "ARGS=--context kind-fusee --registry $REGISTRY" >> "$GITHUB_ENV"
      - name: Run the stage
        env:
          STAGE: ${{ matrix.stage }}
          # The stages that use strace also mount file systems, and skip those tests without root.
          AS_ROOT: ${{ contains(matrix.tools, 'root') || contains(matrix.tools, 'strace') }}
        run: |
          if [ "$AS_ROOT" = true ]; then
            sudo chown -R root: .
            sudo --preserve-env --set-home env PATH="$PATH" .ci/run "$STAGE"
          else
            .ci/run "$STAGE"
          fi
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: times-${{ matrix.stage }}
          path: build/ci/times
          if-no-files-found: ignore

  # Many stages need Linux, so this job runs the README's two commands.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: make demo
      - run: make test
