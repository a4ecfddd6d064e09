# Builds the packages of a tag such as v1.2.3, and attaches them to a draft of its release. `make packaging` checks this file with actionlint.
name: release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions: {}

jobs:
  # The build runs other people's code, so it cannot write to the repository.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-go@44694675825211faa026b3c33043df3e48a5fa00 # v6.0.0
        with:
          go-version-file: go.mod
          cache: false # a release takes nothing from other runs
      - name: The tag must be the version of the source
        run: |
          version=$(go run . version | cut -d' ' -f2)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but cmd/root.go has the version $version." >&2
            exit 1
          fi
      - run: make package
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: packages
          path: dist/
          if-no-files-found: error
          retention-days: 1

  attach:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: packages
      - run: sha256sum --check --strict SHA256SUMS
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1 ||
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "mailquorum ${GITHUB_REF_NAME#v}" \
              --notes "CHANGELOG.md lists the changes. Check a download with: sha256sum --check --ignore-missing SHA256SUMS"
          gh release upload "$GITHUB_REF_NAME" --clobber mailquorum_* SHA256SUMS
