# The archives and Linux packages, which "make release" writes to dist/. It needs GoReleaser (https://goreleaser.com)
# and Syft (https://github.com/anchore/syft). The same commit produces the same files, except for the timestamp in
# *.sbom.json. To publish them, see docs/internals/releasing.md.
version: 2
project_name: semanode

before:
  hooks:
    - deploy/packages/files {{ .Version }} {{ .CommitDate }}

# The binaries are identical to those from "make build".
builds:
  - main: ./cmd/semanode
    binary: semanode
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    flags: [-trimpath, -buildvcs=true]
    ldflags: ['{{ envOrDefault "RELEASE_LDFLAGS" "-s -w" }}']
    mod_timestamp: '{{ .CommitTimestamp }}'

# An untagged commit gets its Go pseudo-version, as printed by "semanode version". It sorts after the
# last release and before the next one.
snapshot:
  version_template: >-
    {{ if eq .Tag "v0.0.0" }}0.0.0-{{ else }}{{ incpatch .Version }}-0.{{ end }}{{ replace (replace (replace (replace .CommitDate "-" "") ":" "") "T" "") "Z" "" }}-{{ slice .FullCommit 0 12 }}

archives:
  - formats: [tar.gz]
    format_overrides:
      - goos: windows
        formats: [zip]
    name_template: '{{ .ProjectName }}_{{ .Version }}_{{ if eq .Os "darwin" }}macos{{ else }}{{ .Os }}{{ end }}_{{ .Arch }}'
    wrap_in_directory: true
    builds_info: {owner: root, group: root, mode: 0755, mtime: '{{ .CommitDate }}'}
    files:
      - {src: CHANGELOG.md, info: &file {owner: root, group: root, mode: 0644, mtime: '{{ .CommitDate }}'}}
      - {src: deploy/packages/generated/LICENCES, dst: ., strip_parent: true, info: *file}
      - {src: deploy/packages/generated/semanode.yaml, dst: ., strip_parent: true, info: *file}
      - {src: deploy/packages/generated/completion/*, dst: completion, strip_parent: true, info: *file}
      - {src: deploy/packages/generated/man/*, dst: man/man1, strip_parent: true, info: *file}

nfpms:
  - &package
    id: deb
    formats: [deb]
    file_name_template: '{{ .ConventionalFileName }}'
    release: '1'
    description: |-
      Distributed lock service
      Sema provides Raft-replicated locks and semaphores with fencing tokens.
      This package contains the server, its systemd unit and the command-line
      client.
    homepage: https://github.com/semanode/sema
    # A placeholder that the owner must replace. Scripts in deploy/ read this line and the license below.
    maintainer: The Sema project <maintainer@example.com>
    changelog: deploy/packages/generated/changelog.yaml
    section: net
    mtime: '{{ .CommitDate }}'
    contents:
      - {src: deploy/semanode.service, dst: /usr/lib/systemd/system/semanode.service}
      - {src: deploy/semanode-redis.service, dst: /usr/lib/systemd/system/semanode-redis.service}
      - {src: deploy/semanode.sysusers, dst: /usr/lib/sysusers.d/semanode.conf}
      - {src: deploy/packages/generated/man/*, dst: /usr/share/man/man1/}
      - {src: deploy/packages/generated/completion/semanode.bash, dst: /usr/share/bash-completion/completions/semanode}
      - {src: deploy/packages/generated/completion/semanode.fish, dst: /usr/share/fish/vendor_completions.d/semanode.fish}
      - {src: deploy/packages/generated/completion/_semanode, dst: /usr/share/zsh/vendor-completions/_semanode, packager: deb}
      - {src: deploy/packages/generated/completion/_semanode, dst: /usr/share/zsh/site-functions/_semanode, packager: rpm}
      - {src: deploy/packages/generated/copyright, dst: /usr/share/doc/semanode/copyright, packager: deb}
      - {src: deploy/packages/generated/LICENCES, dst: /usr/share/licenses/semanode/LICENCES, type: license, packager: rpm}
      - {src: deploy/packages/generated/CHANGELOG.md.gz, dst: /usr/share/doc/semanode/changelog.gz, packager: deb}
      - {src: deploy/packages/generated/CHANGELOG.md.gz, dst: /usr/share/doc/semanode/CHANGELOG.md.gz, type: doc, packager: rpm}
      - {src: deploy/packages/deb/lintian-overrides, dst: /usr/share/lintian/overrides/semanode, packager: deb}
      # postinst copies this file once. As a conffile, it would make dpkg prompt during upgrades.
      - {src: deploy/packages/generated/semanode.yaml, dst: /usr/share/semanode/semanode.yaml, packager: deb}
      - {dst: /etc/semanode, type: dir, packager: rpm, file_info: {mode: 0750, group: semanode}}
      - {src: deploy/packages/generated/semanode.yaml, dst: /etc/semanode/semanode.yaml, type: config|noreplace, packager: rpm, file_info: {mode: 0640, group: semanode}}
    # Needed to create the user. The standalone package is enough on hosts without systemd.
    dependencies: [systemd-standalone-sysusers | systemd-sysusers | systemd]
    scripts:
      postinstall: deploy/packages/deb/postinst
      preremove: deploy/packages/deb/prerm
      postremove: deploy/packages/deb/postrm
  # A separate entry, because an rpm needs the license field and a deb must not have it.
  - <<: *package
    id: rpm
    formats: [rpm]
    license: none has been chosen
    dependencies: [systemd]
    rpm: {buildhost: localhost} # keeps the build reproducible
    scripts:
      preinstall: deploy/packages/rpm/pre
      postinstall: deploy/packages/rpm/post
      preremove: deploy/packages/rpm/preun
      postremove: deploy/packages/rpm/postun

# The module list of each binary, read from the binary.
sboms:
  - artifacts: archive
    args: [$artifact, --output, spdx-json=$document]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]

checksum:
  name_template: SHA256SUMS

# The release workflow publishes the files, after it has checked them.
release:
  disable: true
changelog:
  disable: true
