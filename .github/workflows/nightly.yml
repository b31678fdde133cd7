name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The release script owns the list, so a new stage needs no change here.
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with: { node-version: 20 }
      - run: npm ci
      - id: list
        run: |
          stages=$(npm run --silent release -- --list)
          echo "stages=$stages" >> "$GITHUB_OUTPUT"

  stage:
    needs: list
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    runs-on: ubuntu-latest
    timeout-minutes: 130
    # .ci/run installs Debian packages. The Docker tests create namespaces and mounts.
    container:
      image: node:20-bookworm
      options: --privileged --init
    env:
      # Each scheduled run has new seeds, and keeps them when it is repeated. A manual run has those of a release.
      SEED_PREFIX: ${{ github.event_name == 'schedule' && format('nightly-{0}', github.run_id) || '' }}
    steps:
      - uses: actions/checkout@v5
        # The upgrade tests build earlier releases from the history.
        with: { fetch-depth: 0 }
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      - if: matrix.stage == 'libraries-php'
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends php-cli php-redis php-symfony-lock php-symfony-cache
      # Debian's Rust is too old for the libraries.
      - if: matrix.stage == 'libraries-rust' || matrix.stage == 'newest-releases'
        run: |
          micromamba create -y -q -p /opt/rust -c conda-forge rust
          echo /opt/rust/bin >> "$GITHUB_PATH"
      - run: .ci/run --release ${{ matrix.stage }}
