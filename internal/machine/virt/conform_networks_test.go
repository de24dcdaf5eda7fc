package virt

import (
	"testing"

	"ftagent/internal/machine/virt/daemon"

	"github.com/digitalocean/go-libvirt"
)

// conformNetworks tests the query for a network's bridge. libvirt's test driver has the network default.
func conformNetworks(t *testing.T, p place) {
	c := p.client(t)
	if _, err := c.ReadBridge(t.Context(), "virt-test-none"); !daemon.IsCode(err, libvirt.ErrNoNetwork) {
		t.Errorf("a network that is not defined: got %v, want libvirt's refusal", err)
	}
	if !p.mock {
		return
	}
	if got, err := c.ReadBridge(t.Context(), "default"); got != "virbr0" || err != nil {
		t.Errorf("got %q, %v, want virbr0", got, err)
	}
}

// conformCommonCPU tests libvirt's baseline for CPUs of one vendor and of two.
func conformCommonCPU(t *testing.T, p place) {
	c := p.client(t)
	own, err := c.HostModel(t.Context())
	if err != nil || own == "" {
		t.Fatalf("got the host's model %q, %v", own, err)
	}
	const (
		older = "<cpu><model>Nehalem</model><vendor>Intel</vendor></cpu>"
		newer = "<cpu><model>Haswell</model><vendor>Intel</vendor></cpu>"
		amd   = "<cpu><model>EPYC</model><vendor>AMD</vendor></cpu>"
	)
	if got, err := c.CommonCPU(t.Context(), []string{newer, older}); got.Model != "Nehalem" || got.Require != "" || err != nil {
		t.Errorf("got %+v, %v, want Nehalem", got, err)
	}
	if got, err := c.CommonCPU(t.Context(), []string{newer, amd}); got.Model != "" || got.Error == "" || err != nil {
		t.Errorf("for two vendors, got %+v, %v, want only libvirt's refusal", got, err)
	}
}
