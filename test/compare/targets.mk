# The comparison of the working tree with a commit. The Makefile includes this file.

.PHONY: compare

compare: ## show how the written scenarios and the simulator behave differently than in a commit: make compare [BASE=HEAD] [RUN=regexp] [JOBS=n]
	@TMPDIR=/dev/shm $(GO) run ./test/compare -base '$(or $(BASE),HEAD)' -run '$(value RUN)' $(if $(JOBS),-jobs $(JOBS))
