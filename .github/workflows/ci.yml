# The gate for each change, the tests of a release each night, and a draft release for a tag such as v1.2.3.
name: ci

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      # The parts of `make test-release` are jobs of their own, so that they run at the same time.
      matrix:
        tier: ${{ fromJSON((github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag') && '["test lint", "test-full", "test-matrix", "test-setup", "test-package", "test-reboots", "fuzz"]' || '["test lint"]') }}
    env:
      TIER: ${{ matrix.tier }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade cases build the last release
          persist-credentials: false
      - name: Load the kernel modules of the lab
        run: sudo modprobe --all vxlan veth tun macvlan ipvlan br_netfilter nf_tables
      - run: make in-container DO="$TIER FUZZ_SECONDS=30" STRICT=1
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: report-${{ matrix.tier }}
          path: target/container/default/test-report

  dependencies:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: make check-dependencies

  release:
    if: github.ref_type == 'tag'
    needs: [test, dependencies]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Compare the tag with Cargo.toml
        run: test "v$(packaging/version.sh)" = "$GITHUB_REF_NAME"
      - name: Build the release files
        shell: bash
        run: |
          pages=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs
          make release-notes | sed "s,](docs/,]($pages/,g" >"$RUNNER_TEMP/notes.md"
          make in-container DO=release
          cp -r target/release-files "$RUNNER_TEMP/files"
      # A step of its own keeps the key away from the build scripts of dependencies.
      - name: Sign SHA256SUMS, if the repository has a key
        env:
          KEY: ${{ secrets.SIGNING_KEY }}
        run: |
          [ -n "$KEY" ] || exit 0
          eval "$(ssh-agent)"
          ssh-add - <<<"$KEY"
          ssh-add -L >"$RUNNER_TEMP/key.pub"
          ssh-keygen -Y sign -f "$RUNNER_TEMP/key.pub" -n swarmnet-release "$RUNNER_TEMP/files/SHA256SUMS"
          ssh-agent -k
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create --draft --verify-tag --notes-file "$RUNNER_TEMP/notes.md" "$GITHUB_REF_NAME" "$RUNNER_TEMP"/files/*
