# Tests that inject random faults in virtual time. The Makefile includes this file.

.PHONY: sim sims sim-hard sim-sets scenarios lab-scenarios

SEEDS ?= 1000
FROM ?= 1
sim: ## simulate clusters in virtual time under random faults: make sim [SEEDS=1000] [FROM=1] [HARD=1] [SETS=1] [WRONG_CLOCKS=1]
	$(GO) test ./internal/sim/cluster -run 'TestSeeds$$' -count=1 -v -timeout 4h -seeds $(SEEDS) -from $(FROM) -table $(if $(HARD),-hard) $(if $(SETS),-sets) $(if $(WRONG_CLOCKS),-wrong-clocks)

sims: sim sim-hard sim-sets
sim-hard:
	$(MAKE) --no-print-directory sim HARD=1
sim-sets:
	$(MAKE) --no-print-directory sim SETS=1

# $(call scenarios,WRITTEN,RANDOM,DEFAULT) returns the test flags that select scenarios. If LIST is set, the test WRITTEN plays
# that file. Otherwise WRITTEN plays all written scenarios, and the test RANDOM plays SCENARIOS random ones (DEFAULT if unset).
scenarios = $(if $(LIST),-v -run '$1' -story -lists '$(abspath $(LIST))',-run '$(or $(RUN),$1|$2)' -scenarios $(or $(SCENARIOS),$3) -from $(FROM)) $(if $(LOGS),-logs)
# In the package's directory, go test prints the table of skipped steps even if all scenarios pass.
PLAY_SCENARIOS = GOGC=400 $(GO) test -C test/scenarios -count=1 -timeout 12h -exec 'env TMPDIR=/dev/shm' -shrink
scenarios: ## play random scenarios in virtual time, and reduce each failure to a minimal scenario: make scenarios [SCENARIOS=500] [FROM=1] [LIST=file] [LOGS=1]
ifdef LIST
	$(PLAY_SCENARIOS) $(call scenarios,TestWrittenScenarios)
else
	$(PLAY_SCENARIOS) -run TestWrittenScenarios
	$(PLAY_SCENARIOS) -run TestRandomScenarios -from $(FROM) -scenarios $(or $(SCENARIOS),500) $(if $(LOGS),-logs)
endif

lab-scenarios: build ## play the same scenarios on real libvirt and QEMU: make lab-scenarios [SCENARIOS=10] [FROM=1] [LIST=file] [RUN=regexp] [LOGS=1] (root, 2 minutes each)
	@test/lab/setup
	$(GO) test -tags lab ./test/scenarios -v -count=1 -timeout 12h $(call scenarios,TestLabWritten,TestLabRandom,10)
