# Run `make help` to list the targets. Each target does its own setup, and targets that need root install any missing Debian
# packages.
SHELL := /bin/bash
# Fall back to /usr/local/go, because Go is often missing from sudo's PATH.
GO ?= $(or $(shell command -v go),$(wildcard /usr/local/go/bin/go),go)
TOOL := $(GO) tool -modfile=tools.mod
VERSION ?= $(shell packaging/version)
LDFLAGS := -s -w -X main.version=$(VERSION)
RUN ?=
TIERS := $(GO) run ./test/tiers
.DEFAULT_GOAL := help
# The programs, the tests and the linter share one build of each package, also between checkouts. Only the race detector and
# libvirt's C library need cgo.
export CGO_ENABLED := 0
export GOFLAGS := $(sort $(shell $(GO) env GOFLAGS 2>/dev/null) -trimpath)

include packaging/targets.mk test/targets.mk test/lab/targets.mk test/scenarios/targets.mk test/compare/targets.mk test/bench.mk

.PHONY: help build install uninstall packages release demo demo-pairs lab-demo docs fmt lint test check check-long check-release

help: ## list the main targets; ALL=1 also lists the specialised tests and the benchmarks
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  %-14s %s\n", $$1, $$2}' $(if $(ALL),$(MAKEFILE_LIST),Makefile)

build: ## build the static binaries bin/ftagent and bin/ftctl
	$(GO) build -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/ ./cmd/ftagent ./cmd/ftctl

install: ## install ftagent, ftctl, manual pages, shell completions and systemd units: make install [PREFIX=/usr/local] [DESTDIR=]
	@GO='$(GO)' VERSION='$(VERSION)' PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' packaging/install

uninstall: ## remove the files that make install created; use the same PREFIX and DESTDIR
	@PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' packaging/uninstall

packages: ## build reproducible deb and rpm packages for amd64 and arm64 in dist/; ARCHES=amd64 selects the architectures
	packaging/build dist $(ARCHES)

release: ## build the packages, a source archive, an SBOM and SHA256SUMS in dist/; SIGNING_KEY=FINGERPRINT adds signed apt and dnf repositories
	@SIGNING_KEY='$(SIGNING_KEY)' REPOSITORY='$(REPOSITORY)' packaging/release dist $(ARCHES)

demo: ## run six simulated hosts without root, protect a guest and cut its rack's power; KEEP=1 leaves the hosts running, MONITORING=1 adds Prometheus
	@echo 'Compiling the demo. The first build can take a few minutes.'
	@$(GO) build -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/ ./cmd/ftctl ./test/demo
	@exec bin/demo $(if $(PAIRS),-pairs) $(if $(KEEP),-keep) $(if $(MONITORING),-rules packaging/prometheus/ftagent.rules.yml)

demo-pairs: ## move the standbys of six simulated databases to other racks, as in the patent; also accepts KEEP=1 and MONITORING=1
	@$(MAKE) --no-print-directory demo PAIRS=1

lab-demo: ## run both demos on real libvirt and QEMU, installing the required packages (root, a few minutes)
	@echo 'Compiling the demo. The first build can take a few minutes.'
	@$(GO) build -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/ ./cmd/ftagent ./cmd/ftctl ./test/demo
	@exec bin/demo -lab test/lab

docs: ## generate docs/configuration.md, docs/formats.md, docs/metrics.md, docs/reasons.md and docs/openapi.json from the code
	$(GO) run ./packaging/gen -docs docs

fmt: ## format the Go code
	$(TOOL) gofumpt -w $$(git ls-files '*.go')
	gofmt -w $$(git ls-files '*.go') # make lint checks with gofmt, which aligns some lines differently

lint: ## check formatting and run go vet, the linters and the language rules, without changing any files
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); echo 'make lint: these files are not formatted; run make fmt' >&2; exit 1; }
	packaging/lint/terms
	packaging/lint/selftest $(TOOL) golangci-lint
	$(TOOL) golangci-lint run # includes go vet
	CGO_ENABLED=1 $(TOOL) golangci-lint run --build-tags lab,libvirt_native ./internal/machine/virt/...
	@# Reject fused multiply-add instructions in the planner. They round differently, so arm64 would compute different plans.
	@GOARCH=arm64 $(GO) build -gcflags=-S ./internal/planner 2>&1 | awk '/FMULD/ { seen = 1 } /FN?M(ADD|SUB)[SD]/ { print; fused = 1 } \
	END { if (fused) print "make lint: the planner uses a fused multiply-add on arm64; write float64(x*y) + z"; if (!seen) print "make lint: found no arm64 assembly to check"; exit fused || !seen }' >&2
	@if command -v shellcheck >/dev/null; then shellcheck -x -P SCRIPTDIR $$(git ls-files | xargs awk 'FNR == 1 { if (/^#!.*(bash|\/sh)/) print FILENAME; nextfile }'); \
	else echo 'make lint: SKIPPED: shellcheck is not installed: apt-get install shellcheck'; fi
	@if command -v pyflakes3 >/dev/null; then pyflakes3 $$(git ls-files '*.py') $$(git ls-files | xargs awk 'FNR == 1 { if (/^#!.*python/) print FILENAME; nextfile }'); \
	else echo 'make lint: SKIPPED: pyflakes is not installed: apt-get install pyflakes3'; fi

test: ## run the quick tests of all packages (needs only Go)
	@$(call tier,test,$(MAKE) --no-print-directory quick)

check: ## run the checks required before a merge: lint, make test as an unprivileged user, the other short tests and the main lab tests (root)
	@test/lab/setup
	@$(call tier,check,MAKE='$(MAKE)' .ci/stages '-j5 unit-scenarios unit-agent unit-virtual lint' quick-as-user '-j2 -O race-concurrent unit' lab-stories)

# $(call pieces,TIER) runs those pieces of a long test tier that have no saved result yet.
pieces = GOFLAGS='$(GOFLAGS) -count=1 -vet=off' \
	$(TIERS) -only '$(value ONLY)' -again '$(value AGAIN)' -results '$(RESULTS)' $(if $(TABLE),-table) $1

check-long: ## run or resume the long tests: make check-long [ONLY=regexp] [AGAIN=regexp|failed] [TABLE=1] (root, hours)
	@$(if $(TABLE),,FTLAB_SYSTEM=debian13 test/lab/setup &&) $(call pieces,long)

check-release: ## run or resume all remaining tests, on Debian 12 and 13; accepts the options of check-long (root, overnight)
	@$(if $(TABLE),,FTLAB_SYSTEM=debian13 test/lab/setup &&) $(call pieces,release)
