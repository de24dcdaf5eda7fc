# The tests on real libvirt and QEMU. The Makefile includes this file.
MINUTES ?= 10
SEED ?= 1
ROUNDS ?= 1
# SYSTEM selects the operating system of the hosts. See FTLAB_SYSTEM in test/lab/lab, and also test/machines/build and
# test/acceptance/run.
ifneq ($(SYSTEM),)
export FTLAB_SYSTEM := $(SYSTEM)
export FTMACHINES_SYSTEM := $(SYSTEM)
export FTACCEPT_SYSTEM := $(SYSTEM)
endif
# DISK is the throughput of the lab's disks in MiB/s, and DELAY is the network delay between its hosts in milliseconds. See
# FTLAB_DISK and FTLAB_DELAY in test/lab/lab.
ifneq ($(DISK),)
export FTLAB_DISK := $(DISK)
endif
ifneq ($(DELAY),)
export FTLAB_DELAY := $(DELAY)
endif
# REPLICAS is the number of replicas per guest in the targets kills, takeover and soak.
ifneq ($(REPLICAS),)
export FTLAB_REPLICAS := $(REPLICAS)
endif
LAB_TIMEOUT ?= 45m

# $(call lab,MARK) is a regular expression for the lab tests that have the comment //test:MARK.
lab = $(call marked,$1,./test/lab)
LAB_ELSEWHERE = $(call lab,long)|$(call lab,only-mixed)|$(call lab,only-backports)

LAB_GO_TEST = $(verbose-test) ./test/lab -tags lab -count=1

.PHONY: lab lab-down lab-tree lab-test lab-stories lab-rest lab-systems lab-test-long takeover chaos soak chores lab-real lab-archive kills kills-qemu qemu-relay qemu-mirror qemu-archive crashes lvm-test acceptance acceptance-upgrade machines

lab: build ## start six libvirt hosts in namespaces and leave them running (root)
	@test/lab/setup
	@test/lab/lab up
	@test/lab/lab guests swap
	@test/lab/lab agent all start
	@for i in $$(seq 60); do bin/ftctl --socket /run/ftlab/run/host-a/ftagent.sock status >/dev/null 2>&1 && break; sleep 0.5; done
	@test/lab/lab guide

lab-down: ## stop the lab and remove everything that it created (root)
	@test/lab/lab down

lab-tree:
	@test/lab/system debian13 "$${FTLAB_CACHE:-/var/cache/ftlab}/systems/debian13"

lab-test: build ## run the lab tests: make lab-test [RUN=regexp]; without RUN, the long tests are skipped (root)
	@test/lab/setup
	$(LAB_GO_TEST) -timeout $(LAB_TIMEOUT) -run '$(RUN)' $(if $(RUN),,-skip '$(LAB_ELSEWHERE)')

# lab-stories and lab-rest together run the same tests as lab-test. make check runs only lab-stories.
lab-stories: build
	@test/lab/setup
	$(LAB_GO_TEST) -timeout $(LAB_TIMEOUT) -run '$(call lab,story)'

lab-rest: build
	@test/lab/setup
	$(LAB_GO_TEST) -timeout $(LAB_TIMEOUT) -skip '$(LAB_ELSEWHERE)|$(call lab,story)'

lab-systems: build ## run four lab tests on Debian 13 hosts, and one on a partly upgraded cluster (root)
	$(MAKE) --no-print-directory lab-test SYSTEM=debian13 RUN='$(call lab,debian13)'
	$(MAKE) --no-print-directory lab-test SYSTEM=own,own,own,debian13 RUN='$(call lab,only-mixed)'

lab-test-long: build ## run the long lab tests: the failure table, COLO faults, one minute of chaos, and newer operating systems (root, 100 minutes)
	@test/lab/setup
	$(verbose-test) -tags lab -count=1 -timeout 3h -run '$(call lab,long)' ./test/lab
	$(MAKE) --no-print-directory lab-test SYSTEM=debian13 RUN='$(call lab,long-debian13)'
	$(MAKE) --no-print-directory lab-test SYSTEM=rhel9 RUN=TestSelftest/passes
	$(MAKE) --no-print-directory lab-test SYSTEM=rhel9 RUN='$(call lab,rhel9)'
	$(MAKE) --no-print-directory lab-test SYSTEM=debian13-backports RUN='$(call lab,backports)'
	$(MAKE) --no-print-directory lab-test SYSTEM=debian13-backports RUN='$(call lab,only-backports)'

ROWS ?= .
takeover: build ## compare the disks after a takeover, for every guest configuration, event and takeover method: make takeover [SYSTEM=debian13] [ROWS=regexp] [REPLICAS=2] (root)
	@test/lab/setup
	FTLAB_TAKEOVER='$(ROWS)' $(verbose-test) -tags lab -count=1 -timeout 4h -run '^TestTakeover$$' ./test/lab

chaos: build ## inject random faults while guests are being moved: make chaos [MINUTES=10] [SEED=1] (root)
	@test/lab/setup
	FTLAB_CHAOS_MINUTES=$(MINUTES) FTLAB_CHAOS_SEED=$(SEED) $(verbose-test) -tags lab -count=1 -timeout $$(($(MINUTES) + 15))m -run '^TestChaos$$' ./test/lab

# The soak test estimates the size of a heap from the target of its next garbage collection. GOGC scales that target, so it is
# fixed at 100.
soak: build ## subject four mirrored guests to random events, and verify their writes: make soak [MINUTES=10] [SEED=1] [EVENTS=regexp] [REPLICAS=2] (root)
	@test/lab/setup
	GOGC=100 FTLAB_SOAK_MINUTES=$(MINUTES) FTLAB_SOAK_SEED=$(SEED) FTLAB_SOAK_EVENTS='$(EVENTS)' $(verbose-test) -tags lab -count=1 -timeout $$(($(MINUTES) + 30))m -run '^TestSoak$$' ./test/lab

chores: build ## resize, attach and detach disks, and redefine, back up and switch a guest, in random order, with a power cut after each: make chores [SEED=1] [ROUNDS=1] [KIND=plain|encrypted|rhel9] (root)
	@test/lab/setup
	FTLAB_CHORES_SEED=$(SEED) FTLAB_CHORES_ROUNDS=$(ROUNDS) $(verbose-test) -tags lab -count=1 -timeout $$(($(ROUNDS) * 45))m -run '^TestChoresAndPowerCuts$$/$(KIND)' ./test/lab

lab-real: build ## test the whole life cycle of a Debian guest with PostgreSQL: make lab-real [SYSTEM=debian13] [DISK=own,20] [DELAY=1] [LOG=always] [STEPS=regexp]; REPLICAS=2 instead reboots all of the guest's hosts (root, 20 minutes)
	$(if $(filter-out 1 2,$(REPLICAS)),$(error REPLICAS=$(REPLICAS) must be 1 or 2))
	@test/lab/setup
	FTLAB_REAL_STEPS='$(STEPS)' FTLAB_REAL_LOG='$(LOG)' $(verbose-test) -tags lab -count=1 -timeout 90m -run '^TestARealGuest$(if $(filter 2,$(REPLICAS)),WithTwoReplicas)$$' ./test/lab

lab-archive: build ## test backups with a bare QEMU, with a tiny guest, and with PostgreSQL through a site failure: make lab-archive [SYSTEM=debian13] [RUN=regexp] (root, 30 minutes)
	@$(MAKE) --no-print-directory qemu-archive POINTS=200
	$(verbose-test) -tags lab -count=1 -timeout 90m -run '$(or $(RUN),TestAnArchive|OutlivesItsSite|TestARollback|ReturnsFromTheArchive|ComesBack)' ./test/lab

kills: kills-qemu ## kill a mirrored guest's QEMU, relay, replica and agents under load, and check that no acknowledged write is lost: make kills [REPLICAS=2] (root)
	@$(MAKE) --no-print-directory soak MINUTES=4 EVENTS='is killed'

# The part of make kills that does not need libvirt. These tests run in place of the agent, and simulate an agent crash between
# any two of its commands.
kills-qemu: qemu-relay qemu-mirror qemu-archive

qemu-relay:
	@test/lab/setup
	$(go-test) -tags lab -count=1 -run '$(call marked,interop,./internal/relay)' ./internal/relay/server

qemu-mirror:
	@test/lab/setup
	test/mirror/on-system $(verbose-test) -tags lab -count=1 -timeout 30m -parallel 4 ./test/mirror

qemu-archive:
	@test/lab/setup
	@hash rsync rclone ansible-playbook 2>/dev/null || { apt-get -qq update && apt-get -qq install -y --no-install-recommends rsync rclone ansible-core >/dev/null; }
	test/mirror/on-system $(verbose-test) -tags lab -count=1 -timeout 2h -run '$(RUN)' ./test/archive $(if $(POINTS),-points $(POINTS)) $(if $(AGED),-aged $(AGED))

crashes: ## crash a guest that has an activity log, on disks that lose unflushed writes, with both mirroring methods: make crashes [CRASHES=125] [SYSTEM=debian13] (root)
	@test/lab/setup
	test/mirror/on-system $(verbose-test) -tags lab -count=1 -timeout 60m -run 'TestCrashes|TestALog|Guard' ./test/mirror -crashes $(or $(CRASHES),125)

lvm-test: build ## list, create and remove thin volumes with real LVM and libvirt, in an emulated machine
	test/lvm/run

acceptance: ## boot six hosts, install ftagent with apt and systemd, and test it from cluster init to package purge: make acceptance [SYSTEM=debian12] (root, half an hour)
	test/acceptance/run

acceptance-upgrade: ## upgrade booted hosts, with a running guest and an archive, from the last release through a signed apt repository, roll them back, and finish the upgrade (root)
	STEPS=last_release test/acceptance/run

machines: ## protect guests on virtual machines that have KVM, vhost and AppArmor: make machines [SYSTEM=debian12] [STEPS="install mirror"] (root, an hour)
	@test/lab/setup
	@test/acceptance/setup
	test/machines/build
	@trap 'test/machines/hosts down' EXIT; test/machines/hosts up && test/machines/story
