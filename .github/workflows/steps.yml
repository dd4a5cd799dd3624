name: Steps

# Runs each step of .ci/run or .ci/release as a separate job.
on:
  workflow_call:
    inputs:
      script:
        type: string
        required: true

permissions:
  contents: read

env:
  SCRIPT: ${{ inputs.script }}

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: echo "steps=$("$SCRIPT" --list | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  run:
    name: ${{ matrix.step }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-latest
    # The scripts install Debian packages as root. Some tests create namespaces, loop devices and containers.
    container:
      image: golang:1.26-bookworm
      options: --init --privileged
      volumes:
        - /var/cache/chronik-deploy-test # Podman's overlay store cannot be on another overlay
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v6 # Debian's Node.js is too old for the deployment tests
        with:
          node-version: "22"
          package-manager-cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Fetch the JSON Schema Test Suite
        if: matrix.step == 'schema-conformance'
        run: |
          suite=../shared/json-schema-test-suite
          git clone --quiet https://github.com/json-schema-org/JSON-Schema-Test-Suite "$suite"
          git -C "$suite" checkout --quiet 44401e0c
      - run: '"$SCRIPT" "$STEP"'
        env:
          STEP: ${{ matrix.step }}
