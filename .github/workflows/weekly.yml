name: Long tests and advisories
on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        run: echo "targets=$(make test-groups | jq -Rc 'split(" ") | map("group-" + .) + ["advisories"]')" >>"$GITHUB_OUTPUT"
  check:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.list.outputs.targets) }}
    runs-on: ubuntu-24.04
    # Each job also builds the programs that it tests.
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          # The test of upgrades builds the previous release.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: mamba-org/setup-micromamba@v2
      - run: make ${{ matrix.target }}
