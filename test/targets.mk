# The parts of make check and make check-long that do not need the lab. The Makefile includes this file.

# $(call marked,MARK,DIR) is a regular expression for the tests under DIR that have the comment //test:MARK.
marked = $(or $(shell $(TIERS) marked $1 $2),$(error no test in $2 is marked $1))
# RESULTS holds the results of the long tiers, and the times of all tests.
RESULTS ?= .results
TIMES ?= $(abspath $(RESULTS))/times/other
# $(call go-test,SUFFIX) is go test, with a line for each package and the failures at the end. It records the tests' times in a file
# that is named after the target and SUFFIX. make lint vets.
go-test = $(TOOL) gotestsum --format $(or $2,pkgname) --format-icons text --format-hide-empty-pkg --hide-summary=skipped --jsonfile '$(TIMES)/$@$1.json' -- -vet=off
verbose-test = $(call go-test,,standard-verbose)
# $(call tier,NAME,COMMAND) runs a tier's command, and then prints its slowest tests and how many tests it has left out.
tier = export TIMES='$(abspath $(RESULTS))/times/$1'; rm -rf "$$TIMES"; $2; code=$$?; $(TIERS) times "$$TIMES" && exit $$code
# The timeout includes the time that tests spend waiting for a CPU, so check-long raises it for the tests that it runs at the
# lowest priority.
UNIT_TIMEOUT ?= 80m

# $(call except,PACKAGES) lists all packages except PACKAGES.
except = $$($(GO) list ./... | grep -vxF "$$($(GO) list $1)")
LONG = $(call marked,long,./internal)
# These packages share memory between goroutines, so make check runs them with the race detector.
CONCURRENT := $(addprefix ./internal/,base/clock base/connlimit base/tcp cluster/... gossip host host/budget host/checkup host/copystate host/syncrep host/lease host/promote host/worker leader/control/... livemigrate machine/hostfs machine/virt/... relay/...)
# DECIDERS are the pure packages of the leader.
DECIDERS := leader $(filter-out leader/control,$(patsubst internal/%/doc.go,%,$(wildcard internal/leader/*/doc.go)))
# make race skips the RACELESS packages, which either start no goroutines or only simulate whole clusters. It also skips the long
# tests (RACE_SLOW), which the race detector makes five times slower.
RACELESS := $(addprefix ./internal/,base/atomicfile base/enum base/text config fdmatrix ft ft/ownership ft/ledger ft/snapshot ft/wire $(DECIDERS) hostinfo monitor/doctor planner sim/cluster) ./packaging/... ./test/protocol ./test/scenarios
RACE_SLOW = $(LONG)
GOROUTINES = $(call marked,goroutines,./internal)
# The tests of these packages run in virtual time, and need minutes of CPU time.
VIRTUAL := ./internal/agent ./internal/host/protect ./test/scale
# These packages do the arithmetic of TLS handshakes, and are compiled without the race detector. They share no memory, and would
# account for a third of the run time if they were instrumented.
RACE_MATH := $(addprefix crypto/internal/fips140/,bigmod edwards25519/field mlkem nistec/fiat)
# With several processors, the race detector can crash in a test that uses synctest (golang/go#78156). It finds races with one too.
race-test = CGO_ENABLED=1 $(call go-test,$1) -race -cpu 1 $(RACE_MATH:%=-gcflags=%=-race=false) -timeout $(UNIT_TIMEOUT) -run .

# GATE is a regular expression for the tests that make test may skip, and that make check must therefore run.
GATE = $(or $(shell $(TIERS) gate),$(error found no tests that are reserved for make check))
# $(call TIERED,PACKAGES) lists those of PACKAGES that exclude some tests from make test. Passing -run enables these tests.
TIERED = $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' $1 | awk '/ .*ftagent\/internal\/base\/tier/ { print $$1 }'

.PHONY: quick quick-as-user unit unit-agent unit-agent-a unit-agent-rest unit-scenarios unit-virtual unit-long race race-concurrent race-real race-virtual page-test mixed

# The tests allocate much and keep little, so they collect garbage less often.
quick quick-as-user unit unit-agent unit-scenarios unit-virtual unit-long race-concurrent race-real race-virtual: export GOGC := 400

# Some packages wait in real time, so two of them run for each CPU.
quick:
	@$(go-test) -p $$((2 * $$(getconf _NPROCESSORS_ONLN))) ./...

# The tests must also pass without root, and must not read the files of an installed ftagent.
quick-as-user:
	@.ci/as-user $(go-test) -exec '$(CURDIR)/.ci/isolated' ./...

# Together, unit, unit-agent, unit-scenarios, unit-virtual and race-concurrent run the tests that make test leaves to make check.
# The tests of the demo mostly wait in real time, so more of them run at once.
unit:
	@$(go-test) -parallel 4 -timeout $(UNIT_TIMEOUT) -run '$(GATE)' -skip '$(LONG)' $$($(call TIERED,$(call except,$(CONCURRENT) $(VIRTUAL) $(RACELESS))))
	@$(call race-test,-native) -tags libvirt_native ./internal/machine/virt/... ./cmd/ftagent

# In virtual time, a second CPU would mostly wait for the first, and the agents' files need no disk.
virtual-test = $(go-test) -exec 'env TMPDIR=/dev/shm' -cpu 1 -timeout $(UNIT_TIMEOUT) -run '$(GATE)' -skip '$(LONG)$(OTHER_HALF)'
# The two largest packages have targets of their own, so that neither begins last and then keeps only one CPU busy. Half of the
# agent's tests begin with A.
unit-agent: unit-agent-a unit-agent-rest
unit-agent-a: OTHER_HALF := |^Test[^A]
unit-agent-rest: OTHER_HALF := |^TestA
unit-agent-a unit-agent-rest:
	@$(virtual-test) ./internal/agent

unit-scenarios:
	@$(virtual-test) ./test/scenarios

unit-virtual:
	@$(virtual-test) -p 1 $$($(call TIERED,$(filter-out ./internal/agent ./test/scenarios,$(VIRTUAL) $(RACELESS))))

unit-long:
	@$(go-test) -timeout $(UNIT_TIMEOUT) -run '$(LONG)' ./...

race: race-concurrent race-real race-virtual ## run the tests that do not need root with the race detector; an empty RACE_SLOW= adds the long tests

race-concurrent:
	@$(race-test) -skip '$(RACE_SLOW)' $(CONCURRENT)
	@$(call race-test,-goroutines) -run '$(GOROUTINES)' $$($(TIERS) packages goroutines ./internal)

race-real:
	@$(race-test) -skip '$(RACE_SLOW)' $(call except,$(CONCURRENT) $(VIRTUAL) $(RACELESS))

race-virtual:
	@$(race-test) -skip '$(GOROUTINES)$(if $(RACE_SLOW),|$(RACE_SLOW))' $(VIRTUAL)

page-test: ## test the web UI in headless Chromium: make page-test [RUN=regexp] [SHOTS=directory for screenshots]
	@command -v chromium >/dev/null || { apt-get -qq update && apt-get -qq install -y --no-install-recommends chromium >/dev/null; }
	$(if $(SHOTS),@mkdir -p $(SHOTS))
	$(go-test) -tags lab -count=1 -p 1 -timeout $(UNIT_TIMEOUT) -run 'TestBrowser.*$(RUN)' ./internal/monitor/webui ./test/demo $(if $(SHOTS),-shots $(abspath $(SHOTS)))

mixed: ## run agents of the previous release together with the current code in one cluster, upgrade it host by host and roll it back (needs the git history)
	$(verbose-test) -tags lab -count=1 -timeout 40m ./test/mixed
