package checkup

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft/wire"
)

// cpuModeller is a Hypervisor that can describe CPU models. A witness has none.
type cpuModeller interface {
	HostModel(ctx context.Context) (string, error)
	CommonCPU(ctx context.Context, hostModels []string) (wire.CommonCPU, error)
}

// hostModel returns the value for wire.Checkup.HostModel.
func (b *Collector) hostModel(ctx context.Context) string {
	hypervisor, ok := b.Hypervisor.(cpuModeller)
	if !ok {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	model, _ := hypervisor.HostModel(ctx) // Faults of libvirt itself are reported in HypervisorError.
	return model
}

// commonCPU returns the value for wire.Round.CommonCPU. It computes no model unless it knows the CPU of every host that can run
// guests, because a guest with that model might not start on the remaining hosts.
func (b *Collector) commonCPU(ctx context.Context, hosts []wire.RoundAnswer) *wire.CommonCPU {
	hypervisor, ok := b.Hypervisor.(cpuModeller)
	if !ok {
		return nil
	}
	var models []string
	for _, h := range hosts {
		switch c := h.Checkup; {
		case c != nil && c.Witness():
		case c == nil || c.HostModel == "":
			return &wire.CommonCPU{Error: fmt.Sprintf("%s has not reported its CPU features", h.Host)}
		case !slices.Contains(models, c.HostModel):
			models = append(models, c.HostModel)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	common, err := hypervisor.CommonCPU(ctx, models)
	if err != nil {
		common.Error = err.Error()
	}
	return &common
}
