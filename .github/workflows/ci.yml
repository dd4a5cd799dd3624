name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  commit:
    uses: ./.github/workflows/steps.yml
    with:
      script: .ci/run
