# Alternative builds and package checks. The Makefile includes this file.

.PHONY: native packages-check vagrant-box vagrant-check

native: ## build bin/ftagent and bin/ftctl with the native libvirt driver, which links to libvirt (needs gcc, pkg-config and libvirt-dev)
	$(GO) build -tags libvirt_native -trimpath -ldflags '$(LDFLAGS)' -o bin/ ./cmd/ftagent ./cmd/ftctl

packages-check: ## make a release of the current commit and check it: lintian, rpmlint, the systemd units, reproducibility, the SBOM and the repositories (root)
	packaging/check

vagrant-box: build ## build the node image for the Vagrant lab from Debian's packages; see vagrant/README.md (root)
	vagrant/box

vagrant-check: ## validate the files of the Vagrant lab without starting it
	vagrant/check
