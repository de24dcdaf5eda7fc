package capability

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/capsxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// hostModel returns the CPU that a host-passthrough guest gets on this host, with all features listed. needs selects the QEMU
// binary and the machine type, and its zero value selects libvirt's defaults. The result is nil if libvirt cannot tell, as on
// ARM.
func hostModel(ctx context.Context, k *daemon.Conn, needs ft.GuestNeeds) (*libvirtxml.DomainCPU, error) {
	doc, err := daemon.Call(ctx, k, "model of the host's CPU", func(lv driver.Link) (string, error) {
		emulator := driver.Optional(needs.Emulator)
		arch := driver.Optional(needs.Arch)
		machine := driver.Optional(needs.Machine)
		virtType := driver.Optional(needs.VirtType)
		capabilities, err := lv.ConnectGetDomainCapabilities(emulator, arch, machine, virtType, 0)
		model := capsxml.HostModel(capabilities)
		if err != nil || model == "" {
			return "", err
		}
		flags := libvirt.ConnectBaselineCPUExpandFeatures | libvirt.ConnectBaselineCPUMigratable
		return lv.ConnectBaselineHypervisorCPU(emulator, arch, machine, virtType, []string{model}, uint32(flags))
	})
	if errors.As(err, new(*daemon.Error)) {
		return nil, nil
	}
	if err != nil || doc == "" {
		return nil, err
	}
	var cpu libvirtxml.DomainCPU
	if err := xml.Unmarshal([]byte(doc), &cpu); err != nil {
		return nil, fmt.Errorf("model of the host's CPU: %w", err)
	}
	return &cpu, nil
}

// featuresTTL is how long this host's CPU features are cached. Every report needs them, and only an upgrade changes them.
const featuresTTL = time.Minute

// knownFeatures is the last result of hostFeatures.
type knownFeatures struct {
	features   ft.CPUFeatures
	validUntil time.Time
}

// hostFeatures returns this host's CPU features for ft.NodeFacts.CPU. If libvirt can no longer report them, it returns the last
// known ones.
func (pr *Prober) hostFeatures(ctx context.Context, k *daemon.Conn) (ft.CPUFeatures, error) {
	pr.mu.Lock()
	known := pr.cpu
	pr.mu.Unlock()
	if time.Now().Before(known.validUntil) {
		return known.features, nil
	}
	cpu, err := hostModel(ctx, k, ft.GuestNeeds{})
	if err != nil {
		return "", err
	}
	if cpu != nil {
		known.features = domainxml.FeaturesWith("require", cpu.Features)
	}
	known.validUntil = time.Now().Add(featuresTTL)
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.cpu = known
	return known.features, nil
}

// liveCPU returns the CPU that a destination must provide to a running host-passthrough guest, for ft.GuestNeeds.LiveCPU.
// guestCPU is nil for a guest with a named CPU model, and the result is then empty.
func liveCPU(ctx context.Context, k *daemon.Conn, needs ft.GuestNeeds, guestCPU *ft.HostCPU) (string, error) {
	if guestCPU == nil {
		return "", nil
	}
	if needs.Arch == "aarch64" { // The feature registers migrate too, and the destination's QEMU fails if it cannot set them.
		return "", nil
	}
	cpu, err := hostModel(ctx, k, needs)
	if cpu == nil {
		return ft.UnknownCPU, err
	}
	disabled := strings.Fields(string(guestCPU.Disabled))
	for i, f := range cpu.Features {
		if slices.Contains(disabled, f.Name) {
			cpu.Features[i].Policy = "disable"
		}
	}
	if needs.CPU, err = cpu.Marshal(); err != nil {
		return "", err
	}
	return withoutUnsupportedFeatures(ctx, k, needs)
}
