name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  commit:
    uses: ./.github/workflows/steps.yml
    with:
      script: .ci/run

  release:
    uses: ./.github/workflows/steps.yml
    with:
      script: .ci/release

  draft:
    needs: [commit, release]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - name: Check that the source and the changelog have the tag's version
        run: |
          version=${GITHUB_REF_NAME#v}
          grep -Fx "var version = \"$version\"" cmd/chronik-server/main.go
          awk -v heading="## $version" '/^## / { inside = ($0 == heading); next } inside' CHANGELOG.md >"$RUNNER_TEMP/notes.md"
          test -s "$RUNNER_TEMP/notes.md"
      - run: make dist
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file "$RUNNER_TEMP/notes.md" dist/*
        env:
          GH_TOKEN: ${{ github.token }}
