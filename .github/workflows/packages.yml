# Publishes a tag. CONTRIBUTING.md names the settings.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  checks:
    uses: ./.github/workflows/checks.yml
    with:
      all: true
  compile:
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    # A program from Debian 12 also runs on later versions.
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v4
      - run: |
          git config --global --add safe.directory "$PWD"
          node/packaging/release "$GITHUB_REF_NAME" ${{ matrix.architecture }}
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: target/programs
  laptop:
    runs-on: macos-latest
    steps:
      - uses: actions/checkout@v4
      - run: node/packaging/laptop
      - uses: actions/upload-artifact@v4
        with:
          name: macos
          path: target/programs
  publish:
    needs: [checks, compile, laptop]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    env:
      IS_PRERELEASE: ${{ contains(github.ref_name, '-') }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: target/programs
          merge-multiple: true
      - run: cargo install --locked mdbook
      - run: node/packaging/release "$GITHUB_REF_NAME"
        env:
          CHECKED_COMMIT: ${{ github.sha }}
          HOMEPAGE: ${{ github.server_url }}/${{ github.repository }}
          # The address of the latest release never leads to a prerelease.
          RELEASE_URL: ${{ env.IS_PRERELEASE == 'true' && format('{0}/{1}/releases/download/{2}', github.server_url, github.repository, github.ref_name) || vars.RELEASE_URL }}
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$IS_PRERELEASE" --notes "See CHANGELOG.md." target/published/*
        env:
          GH_TOKEN: ${{ github.token }}
