# What a release consists of. "make release" makes it in dist/, see docs/packages.md.
version: 2
project_name: semanode

before:
  hooks:
    - deploy/packages/files {{ .Version }} {{ .CommitDate }}

# The same bytes as those of "make build".
builds:
  - main: ./cmd/semanode
    binary: semanode
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    flags: [-trimpath, -buildvcs=true]
    ldflags: ['{{ envOrDefault "RELEASE_LDFLAGS" "-s -w" }}']
    mod_timestamp: '{{ .CommitTimestamp }}'

# Between releases the version is the one that Go gives to the commit, and "semanode version" says:
# higher than the last release, lower than the next one, and rising with time.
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
  - formats: [deb, rpm]
    file_name_template: '{{ .ConventionalFileName }}'
    description: |-
      Distributed lock service
      Three or more nodes agree on who holds each named lock. This package has
      the node, with a systemd unit that starts it once it has settings, and
      the command line for taking locks.
    homepage: https://github.com/semanode/sema
    maintainer: The Sema project <https://github.com/semanode/sema/issues>
    license: none has been chosen
    section: net
    mtime: '{{ .CommitDate }}'
    contents:
      - {src: deploy/semanode.service, dst: /usr/lib/systemd/system/semanode.service}
      - {src: deploy/semanode.sysusers, dst: /usr/lib/sysusers.d/semanode.conf}
      - {src: deploy/packages/generated/man/*, dst: /usr/share/man/man1/}
      - {src: deploy/packages/generated/completion/semanode.bash, dst: /usr/share/bash-completion/completions/semanode}
      - {src: deploy/packages/generated/completion/semanode.fish, dst: /usr/share/fish/vendor_completions.d/semanode.fish}
      - {src: deploy/packages/generated/completion/_semanode, dst: /usr/share/zsh/vendor-completions/_semanode, packager: deb}
      - {src: deploy/packages/generated/completion/_semanode, dst: /usr/share/zsh/site-functions/_semanode, packager: rpm}
      - {src: deploy/packages/generated/LICENCES, dst: /usr/share/doc/semanode/copyright}
      - {src: deploy/packages/generated/CHANGELOG.md.gz, dst: /usr/share/doc/semanode/CHANGELOG.md.gz}
      # dpkg would ask about a changed file at each upgrade, so its script copies this one, once.
      - {src: deploy/packages/generated/semanode.yaml, dst: /usr/share/semanode/semanode.yaml, packager: deb}
      - {dst: /etc/semanode, type: dir, packager: rpm, file_info: {mode: 0750, group: semanode}}
      - {src: deploy/packages/generated/semanode.yaml, dst: /etc/semanode/semanode.yaml, type: config|noreplace, packager: rpm, file_info: {mode: 0640, group: semanode}}
    overrides:
      deb:
        # To make the user. Where there is no systemd, the small one is enough.
        dependencies: [systemd-standalone-sysusers | systemd-sysusers | systemd]
        scripts:
          postinstall: deploy/packages/deb/postinst
          preremove: deploy/packages/deb/prerm
          postremove: deploy/packages/deb/postrm
      rpm:
        dependencies: [systemd]
        rpm: {buildhost: localhost} # and not the name of the machine
        scripts:
          preinstall: deploy/packages/rpm/pre
          postinstall: deploy/packages/rpm/post
          preremove: deploy/packages/rpm/preun
          postremove: deploy/packages/rpm/postun

# What is in each binary, from the binary itself.
sboms:
  - artifacts: archive
    args: [$artifact, --output, spdx-json=$document]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]

checksum:
  name_template: SHA256SUMS

# "goreleaser release" only prepares it: somebody looks at it and makes it public.
release:
  github: {owner: semanode, name: sema}
  draft: true
  prerelease: auto
  header: '[What has changed](https://github.com/semanode/sema/blob/{{ .Tag }}/CHANGELOG.md)'
changelog:
  disable: true
