# The commands in CONTRIBUTING.md, for people and for CI.
tool = go tool -modfile=tools/go.mod

.PHONY: build image image-layout packages release reproducible test conformance postgres page bench size race chaos verdicts disk failpoint lint vulncheck generate fuzz ci

# A static binary. The same commit makes the same bytes, wherever and whenever. Sources
# without their history have to be told what they are: VERSION=v1.2.3 COMMIT=… DATE=….
OUT ?= semanode
ifneq ($(shell test -f .git && echo yes),) # a worktree or a submodule, whose history Go does not see
COMMIT ?= $(shell git describe --always --abbrev=40 --exclude='*' --dirty)
DATE ?= $(shell TZ=UTC0 git log -1 --format=%cd --date=format-local:%Y-%m-%dT%H:%M:%SZ)
endif
ldflags = -s -w $(if $(VERSION),-X main.buildVersion=$(VERSION)) $(if $(COMMIT),-X main.buildCommit=$(COMMIT)) $(if $(DATE),-X main.buildDate=$(DATE))
build:
	CGO_ENABLED=0 go build -trimpath -buildvcs=true -o $(OUT) -ldflags "$(ldflags)" ./cmd/semanode

# The container image for this machine, loaded into Docker.
TAG ?= semanode:latest
pack = cd deploy && go run ./image -tag '$(TAG)' -version '$(VERSION)' -commit '$(COMMIT)' -date '$(DATE)'
image:
	@set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	GOOS=linux $(MAKE) -s build OUT="$$dir/semanode"; \
	($(pack) -load "$$dir/image.tar" "$$dir/semanode"); \
	docker load -q -i "$$dir/image.tar"

# The image for linux/amd64 and linux/arm64 as an OCI layout, from which skopeo, crane and others push
# it to a registry. The same commit makes the same bytes.
LAYOUT ?= image
image-layout:
	@set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	for arch in amd64 arm64; do GOOS=linux GOARCH=$$arch $(MAKE) -s build OUT="$$dir/$$arch"; done; \
	$(pack) -layout '$(abspath $(LAYOUT))' "$$dir/amd64" "$$dir/arm64"

# What a release has, in dist/: packages, archives and the image, of the tag that is checked out, or
# else of the commit. Nothing is published. Needs goreleaser and syft, see .goreleaser.yaml.
release: packages
	$(pack) -layout ../dist/image ../dist/semanode_linux_*/semanode

# All but the image. RELEASE has flags of goreleaser, such as RELEASE=--skip=sbom. Where there is no
# remote, that would not look at the commit.
packages: export GIT_CONFIG_COUNT = 1
packages: export GIT_CONFIG_KEY_0 = remote.origin.url
packages: export GIT_CONFIG_VALUE_0 = https://github.com/semanode/sema
packages:
	RELEASE_LDFLAGS="$(ldflags)" goreleaser release --clean $(RELEASE) \
		$(if $(shell git tag --points-at HEAD),--skip=publish --skip=announce,--snapshot)

# Two builds of the last commit, in two places, without a cache in common, byte by byte.
reproducible:
	@set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	git clone -q . "$$dir/one"; git clone -q "$$dir/one" "$$dir/another"; \
	for copy in one another; do \
		GOCACHE="$$dir/cache-$$copy" $(MAKE) -s -C "$$dir/$$copy" build OUT="$$dir/$$copy.bin"; \
		GOCACHE="$$dir/cache-$$copy" $(MAKE) -s -C "$$dir/$$copy" image-layout LAYOUT="$$dir/$$copy.image"; \
	done; \
	cmp "$$dir/one.bin" "$$dir/another.bin"; "$$dir/one.bin" version; sha256sum "$$dir/one.bin"; \
	diff -r "$$dir/one.image" "$$dir/another.image"; cat "$$dir/one.image/index.json"

test:
	go test ./...

# Tests all clients against real nodes under faults, RUNS times. CONFORMANCE has more flags, such as
# CONFORMANCE='-v -drivers go'; see conformance/README.md.
RUNS ?= 1
conformance:
	go test ./conformance -count=$(RUNS) -timeout 0 -drivers all $(CONFORMANCE)

# The fencing recipes against a PostgreSQL that the tests start; skipped without one.
postgres:
	cd fence/postgrestest && go test ./...

# The page in Chromium; skipped without one.
page:
	cd internal/page/browsertest && go test ./...

# Sema beside its peers on this machine, into docs/benchmarks.md. BENCH has flags, such as
# BENCH='-only sema,etcd -rounds 1'; -help lists them.
bench:
	cd bench && go run . $(BENCH)

# What a million holds cost, into docs/benchmarks.md. SIZE has flags, such as
# SIZE='-only latency,touch -out ""'; -help lists them.
size:
	cd bench && go run ./size $(SIZE)

# Clusters under faults, for DURATION of virtual time, and again what such runs found before. It
# ends with what was done. DURATION=10h takes some two minutes on two cores.
# PROFILE=dense has faults that follow each other closely; FAULTS=kill,isolate only these.
DURATION ?= 2000h
chaos:
	go test ./testcluster -run TestChaos -whole -v -timeout 0 -duration $(DURATION) $(if $(SEED),-seed $(SEED)) \
		$(if $(PROFILE),-profile '$(PROFILE)') $(if $(FAULTS),-faults $(FAULTS))

# The verdicts of chaos, on so many random HISTORIES of services that keep their promises or do not.
HISTORIES ?= 20000
verdicts:
	go test ./testcluster/history -v -timeout 0 -histories $(HISTORIES)

# Power cuts, full disks, damaged logs and killed conversions, TIMES each. As root.
TIMES ?= 200
disk:
	SEMA_REQUIRE_CRASHDISK=1 go test ./cluster -run 'TestPowerCuts|TestFullDisk|TestDamagedTails|TestConvertIsKilled' -v -timeout 0 -parallel 1 \
		-cuts $(TIMES) -fills $(TIMES) -tails $(TIMES) -kills $(TIMES)
	go test ./internal/disklog -v -timeout 0 -runs $(TIMES)

# Promises broken on purpose, to see that the verdicts of chaos notice.
failpoint:
	go test -tags failpoint -run Failpoint -v ./testcluster ./cluster ./client

race:
	go test -race ./...

lint:
	gofmt -l .
	go vet ./...
	GOOS=darwin go vet ./...
	GOOS=windows go vet ./...
	$(tool) staticcheck ./...

# Known faults of what is imported and called, in all modules. Needs to reach vuln.go.dev,
# or a copy: VULNDB=file:///path/to/vulndb.
VULNDB ?= https://vuln.go.dev
vulncheck:
	$(tool) govulncheck -db $(VULNDB) ./...
	cd bench && go tool -modfile=../tools/go.mod govulncheck -db $(VULNDB) ./...
	cd fence/postgrestest && go tool -modfile=../../tools/go.mod govulncheck -db $(VULNDB) ./...
	cd internal/page/browsertest && go tool -modfile=../../../tools/go.mod govulncheck -db $(VULNDB) ./...

# Go code from proto/, with the plugins that tools/go.mod pins.
generate:
	$(tool) buf lint
	$(tool) buf generate

# Every fuzz target for FUZZTIME each.
FUZZTIME ?= 60s
fuzz:
	@for pkg in $$(go list ./...); do \
		for target in $$(go test -list '^Fuzz' $$pkg | grep ^Fuzz); do \
			echo "== $$pkg $$target"; \
			go test -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) $$pkg || exit 1; \
		done; \
	done

ci:
	.ci/run
