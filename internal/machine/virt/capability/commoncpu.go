package capability

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/capsxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// HostModel returns the CPU that this host's QEMU can give to a guest, as a <cpu> element (virConnectGetDomainCapabilities). The
// result is empty if libvirt cannot tell, as on ARM.
func (pr *Prober) HostModel(ctx context.Context) (string, error) {
	var capabilities string
	err := pr.daemon.Query(ctx, func(k *daemon.Conn) (err error) {
		capabilities, err = daemon.Call(ctx, k, "model of the host's CPU", func(lv driver.Link) (string, error) {
			return lv.ConnectGetDomainCapabilities(nil, nil, nil, nil, 0)
		})
		return err
	})
	return capsxml.HostModel(capabilities), err
}

// CommonCPU returns the best CPU that all of the given results of HostModel can provide, without the features that prevent a
// migration (virConnectBaselineHypervisorCPU). If libvirt refuses, as it does for CPUs of different vendors, the
// result has only its Error.
func (pr *Prober) CommonCPU(ctx context.Context, hostModels []string) (wire.CommonCPU, error) {
	var doc string
	err := pr.daemon.Query(ctx, func(k *daemon.Conn) (err error) {
		doc, err = daemon.Call(ctx, k, "common CPU model", func(lv driver.Link) (string, error) {
			return lv.ConnectBaselineHypervisorCPU(nil, nil, nil, nil, hostModels, uint32(libvirt.ConnectBaselineCPUMigratable))
		})
		return err
	})
	if refusal, refused := errors.AsType[*daemon.Error](err); refused {
		return wire.CommonCPU{Error: refusal.Message}, nil
	}
	if err != nil {
		return wire.CommonCPU{}, err
	}
	var cpu libvirtxml.DomainCPU
	if err := xml.Unmarshal([]byte(doc), &cpu); err != nil {
		return wire.CommonCPU{}, fmt.Errorf("common CPU model: %w", err)
	}
	if cpu.Model == nil {
		return wire.CommonCPU{Error: "libvirt has named no model"}, nil
	}
	return wire.CommonCPU{Model: cpu.Model.Value, Require: domainxml.FeaturesWith("require", cpu.Features), Disable: domainxml.FeaturesWith("disable", cpu.Features)}, nil
}
