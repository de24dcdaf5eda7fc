package capability

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// compareCPU compares the guest's CPU with what QEMU can provide here (virConnectCompareHypervisorCPU, which returns
// INCOMPATIBLE_CPU with the missing features). A host-passthrough CPU cannot be compared: see liveCPU.
func compareCPU(ctx context.Context, k *daemon.Conn, n ft.GuestNeeds) (ft.CPUAnswer, string, error) {
	if n.CPU == "" {
		return ft.CPUUnknown, "", nil
	}
	got, err := daemon.Call(ctx, k, "comparison of the guest's CPU", func(lv driver.Link) (int32, error) {
		return lv.ConnectCompareHypervisorCPU(driver.Optional(n.Emulator), driver.Optional(n.Arch), driver.Optional(n.Machine), driver.Optional(n.VirtType), n.CPU,
			uint32(libvirt.ConnectCompareCPUFailIncompatible))
	})
	var refusal *daemon.Error
	switch {
	case daemon.IsCode(err, libvirt.ErrCPUIncompatible) && errors.As(err, &refusal):
		return ft.CPUMissingFeatures, refusal.Message, nil
	case errors.As(err, &refusal):
		return ft.CPUUnknown, refusal.Message, nil
	case err != nil:
		return ft.CPUUnknown, "", err
	case libvirt.CPUCompareResult(got) == libvirt.CPUCompareIncompatible:
		return ft.CPUMissingFeatures, "", nil
	}
	return ft.CPUFits, "", nil
}

// withoutUnsupportedFeatures returns the guest's CPU XML with those features disabled that libvirt reports as missing on the
// guest's own host, so that they are not demanded of a destination.
//
// If the guest runs here, libvirt is wrong about these features: on AMD EPYC it adds topoext to each guest, and then does not
// find it in what QEMU offers. A guest that is shut off may have such a feature only in its CPU model, as qemu64 has svm on
// Intel.
func withoutUnsupportedFeatures(ctx context.Context, k *daemon.Conn, n ft.GuestNeeds) (string, error) {
	got, message, err := compareCPU(ctx, k, n)
	if got != ft.CPUMissingFeatures {
		return n.CPU, err
	}
	_, list, found := strings.Cut(message, "required features: ")
	if !found {
		return n.CPU, nil
	}
	missing := strings.Split(list, ", ")
	var cpu libvirtxml.DomainCPU
	if err := xml.Unmarshal([]byte(n.CPU), &cpu); err != nil {
		return "", fmt.Errorf("domain xml: cpu: %w", err)
	}
	cpu.Features = slices.DeleteFunc(cpu.Features, func(f libvirtxml.DomainCPUFeature) bool { return slices.Contains(missing, f.Name) })
	for _, name := range missing {
		cpu.Features = append(cpu.Features, libvirtxml.DomainCPUFeature{Policy: "disable", Name: name})
	}
	b, err := xml.Marshal(cpu)
	return string(b), err
}
