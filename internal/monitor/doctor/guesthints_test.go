package doctor_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/doctor"
)

func TestNotesAboutCPUsNetworksAndHooks(t *testing.T) {
	common := &wire.CommonCPU{Model: "Haswell", Require: "md-clear ssbd", Disable: "hle"}
	const command = "virt-xml GUEST --edit --cpu Haswell,secure=off,require=md-clear,require=ssbd,disable=hle"
	for _, tt := range []struct {
		name   string
		change func(r *wire.Round, last *wire.Checkup)
		want   []string
		text   string
	}{
		{name: "equal CPUs", change: func(r *wire.Round, _ *wire.Checkup) { r.CommonCPU = common }},
		{name: "different CPUs", want: []string{"note cpu"}, text: command, change: func(r *wire.Round, last *wire.Checkup) {
			r.CommonCPU = common
			last.CPU = "Xeon"
		}},
		{name: "different microcode", want: []string{"note cpu"}, text: "host-a; host-f", change: func(r *wire.Round, last *wire.Checkup) {
			r.Hosts[0].Checkup.HostModel = "<cpu>a</cpu>"
			last.HostModel = "<cpu>b</cpu>"
		}},
		{name: "different vendors", want: []string{"note cpu"}, text: "(CPU vendors do not match)", change: func(r *wire.Round, last *wire.Checkup) {
			r.CommonCPU = &wire.CommonCPU{Error: "CPU vendors do not match"}
			last.CPU = "Xeon"
		}},
		{name: "a libvirt hook", want: []string{"note hook-other"}, text: "/etc/libvirt/hooks/qemu on host-f", change: func(_ *wire.Round, last *wire.Checkup) {
			last.OtherHooks = []string{"/etc/libvirt/hooks/qemu"}
		}},
		{name: "a NAT network", want: []string{"warning network"}, text: "have no address hook: blog, web", change: func(r *wire.Round, _ *wire.Checkup) {
			nat := []string{"the network default"}
			r.Status.Guests = []overview.GuestStatus{{Name: "blog", LocalNetworks: nat}, {Name: "db"}, {Name: "web", LocalNetworks: nat}}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := six()
			tt.change(&r, r.Hosts[5].Checkup)
			all := doctor.Examine(r)
			if got := bad(all); !slices.Equal(got, tt.want) {
				t.Fatalf("got %q, want %q", got, tt.want)
			}
			if got := fmt.Sprint(all[0]); !strings.Contains(got, tt.text) {
				t.Errorf("got %s, want %q in it", got, tt.text)
			}
		})
	}
}
