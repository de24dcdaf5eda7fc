package checkup

import (
	"context"
	"strings"
	"testing"

	"ftagent/internal/ft/wire"
)

// joiningHypervisor names the common CPU after the models that it was given.
type joiningHypervisor struct{ Hypervisor }

func (joiningHypervisor) HostModel(context.Context) (string, error) { return "", nil }

func (joiningHypervisor) CommonCPU(_ context.Context, models []string) (wire.CommonCPU, error) {
	return wire.CommonCPU{Model: strings.Join(models, "+")}, nil
}

func TestTheCommonCPUCoversEveryHost(t *testing.T) {
	known := []wire.RoundAnswer{
		{Host: "host-a", Checkup: &wire.Checkup{HostModel: "old"}},
		{Host: "host-b", Checkup: &wire.Checkup{HostModel: "new"}},
		{Host: "host-c", Checkup: &wire.Checkup{HostModel: "old"}},
	}
	unknown := wire.CommonCPU{Error: "host-d has not reported its CPU features"}
	for _, tt := range []struct {
		name string
		last *wire.Checkup
		want wire.CommonCPU
	}{
		{name: "a witness", last: &wire.Checkup{Driver: "none"}, want: wire.CommonCPU{Model: "old+new"}},
		{name: "a host that names no model", last: &wire.Checkup{Driver: "rpc"}, want: unknown},
		{name: "a dead host", want: unknown},
	} {
		b := &Collector{Hypervisor: joiningHypervisor{}}
		if got := b.commonCPU(t.Context(), append(known, wire.RoundAnswer{Host: "host-d", Checkup: tt.last})); *got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, *got, tt.want)
		}
	}
}
