package virt

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"ftagent/internal/ft/wire"
)

// HostModel returns the CPU that this host's QEMU can give to a guest, as a <cpu> element (virConnectGetDomainCapabilities). The
// result is empty if libvirt cannot tell, as on ARM.
func (c *Client) HostModel(ctx context.Context) (string, error) {
	var capabilities string
	err := c.query(ctx, func(k *conn) (err error) {
		capabilities, err = call(ctx, k, "model of the host's CPU", func(lv link) (string, error) {
			return lv.ConnectGetDomainCapabilities(nil, nil, nil, nil, 0)
		})
		return err
	})
	return hostModelIn(capabilities), err
}

// CommonCPU returns the best CPU that all of the given results of HostModel can provide, without the features that prevent a
// migration (virConnectBaselineHypervisorCPU). If libvirt refuses, as it does for CPUs of different vendors, the
// result has only its Error.
func (c *Client) CommonCPU(ctx context.Context, hostModels []string) (wire.CommonCPU, error) {
	var doc string
	err := c.query(ctx, func(k *conn) (err error) {
		doc, err = call(ctx, k, "common CPU model", func(lv link) (string, error) {
			return lv.ConnectBaselineHypervisorCPU(nil, nil, nil, nil, hostModels, uint32(libvirt.ConnectBaselineCPUMigratable))
		})
		return err
	})
	if refusal, refused := errors.AsType[*Error](err); refused {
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
	return wire.CommonCPU{Model: cpu.Model.Value, Require: featuresWith("require", cpu.Features), Disable: featuresWith("disable", cpu.Features)}, nil
}
