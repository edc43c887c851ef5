# Builds, checks and publishes the release of a tag. See docs/internals/releasing.md.
#
# The build job cannot publish. Each destination has its own job, which has only the permissions for that
# destination, runs no code of this repository, and can be rerun alone.
name: Release

on:
  push:
    tags: ['v*']

permissions: {}

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

jobs:
  # The container is privileged because the check installs the Debian package in a chroot with its own /proc.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    container:
      image: node:26-bookworm
      options: --privileged --init
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the version of a build comes from the Git history
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false # a release must not depend on what other workflows stored
      - uses: ./.github/actions/java
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: micromamba create -qy -p /opt/python -c conda-forge "python=$(cat .python-version)" && ln -s /opt/python/bin/python3 /usr/local/bin
      - run: .ci/setup release
      - run: deploy/release/build "$GITHUB_REF_NAME"
      - run: deploy/release/check "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release
          if-no-files-found: error

  # Every publishing job needs this one, which fails without a license or with a placeholder as the maintainer.
  publishable:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: deploy/release/publishable

  publish-image:
    needs: [build, publishable]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - env:
          TOKEN: ${{ github.token }}
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          skopeo copy --all "oci-archive:semanode_${GITHUB_REF_NAME#v}_image.tar" \
            "docker://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/semanode:$GITHUB_REF_NAME"

  publish-pypi:
    needs: [build, publishable]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      id-token: write # trusted publishing
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: mkdir dist && mv semanode-*.whl semanode-*.tar.gz dist
      - uses: pypa/gh-action-pypi-publish@release/v1

  publish-npm:
    needs: [build, publishable]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      id-token: write # trusted publishing
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - env:
          CHANNEL: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}
        run: npm publish "./semanode-${GITHUB_REF_NAME#v}.tgz" --tag "$CHANNEL"

  # Maven Central has no trusted publishing, so this job needs secrets.
  publish-maven:
    needs: [build, publishable]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Sign the files, in the layout of a repository
        env:
          SIGNING_KEY: ${{ secrets.MAVEN_SIGNING_KEY }}
        run: |
          version=${GITHUB_REF_NAME#v}
          gpg --batch --import <<<"$SIGNING_KEY"
          for artifact in semanode semanode-shaded semanode-spring-boot-starter; do
            prefix=io/github/semanode/$artifact/$version/$artifact-$version
            install -D -m 644 "$artifact-$version.pom" "$prefix.pom"
            cp "$artifact-$version.jar" "$prefix.jar"
            cp "${artifact%-shaded}-$version-sources.jar" "$prefix-sources.jar"
            cp "${artifact%-shaded}-$version-javadoc.jar" "$prefix-javadoc.jar"
            for file in "$prefix"*; do
              gpg --batch --armor --detach-sign "$file"
              md5sum <"$file" | cut -d ' ' -f 1 >"$file.md5"
              sha1sum <"$file" | cut -d ' ' -f 1 >"$file.sha1"
            done
          done
          zip -r bundle.zip io
      - name: Upload them, and wait until they are accepted
        env:
          TOKEN: ${{ secrets.MAVEN_CENTRAL_TOKEN }}
        run: |
          post() {
            curl -sS --fail-with-body -X POST -H "Authorization: Bearer $TOKEN" "https://central.sonatype.com/api/v1/publisher/$1" "${@:2}"
          }
          id=$(post 'upload?publishingType=AUTOMATIC' --form bundle=@bundle.zip)
          while sleep 10; do
            status=$(post "status?id=$id")
            echo "$status"
            case $(jq -r .deploymentState <<<"$status") in
              PUBLISHING | PUBLISHED) exit 0 ;;
              FAILED) exit 1 ;;
            esac
          done

  # This job runs last, because a GitHub release notifies users.
  publish-github:
    needs: [publishable, publish-image, publish-pypi, publish-npm, publish-maven]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: |
          gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --verify-tag --prerelease="$PRERELEASE" \
            --title "$GITHUB_REF_NAME" \
            --notes "[Changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)"
