package capability

import (
	"strings"
	"testing"
	"testing/synctest"

	. "ftagent/internal/machine/virt/virttest"
)

// libvirt 11.3 on an EPYC, with KVM: each running guest has topoext, and libvirt calls that missing on the same host.
func TestWhatLibvirtMissesOnBothHosts(t *testing.T) {
	const doc = `<domain type='kvm' id='3'><name>web</name><uuid>00000000-0000-0000-0000-000000000001</uuid>
		<os><type arch='x86_64' machine='pc-q35-10.0'>hvm</type></os>
		<cpu mode='custom' match='exact' check='full'><model fallback='forbid'>EPYC</model><vendor>AMD</vendor>
		<feature policy='require' name='pku'/><feature policy='require' name='topoext'/></cpu><devices/></domain>`
	synctest.Test(t, func(t *testing.T) {
		d := Migrating(nil)
		d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, doc)} })
		d.Set(ProcGetState, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 1), 1)} })
		d.Set(393, func(args []byte) Reply {
			if strings.Contains(string(args), `policy="require" name="topoext"`) {
				return Reply{Code: 91, Message: "the CPU is incompatible with host CPU: Host CPU does not provide required features: topoext"}
			}
			return Reply{Payload: U32(nil, 1)}
		})
		got, err := start(t, d).Needs(t.Context(), UUIDN(1))
		if err != nil || !strings.Contains(got.CPU, `policy="disable" name="topoext"`) || !strings.Contains(got.CPU, `policy="require" name="pku"`) {
			t.Errorf("%v\n%s", err, got.CPU)
		}
	})
}

// libvirt's default model has AMD's svm. On Intel, only the definition of a running guest says that this feature is off.
func TestAFeatureOfTheModelThatTheGuestsOwnHostLacks(t *testing.T) {
	const doc = `<domain type='kvm'><name>web</name><uuid>00000000-0000-0000-0000-000000000001</uuid>
		<os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type></os>
		<cpu mode='custom' match='exact' check='none'><model fallback='forbid'>qemu64</model></cpu><devices/></domain>`
	const procCompareCPU, incompatible, shutOff = 393, 91, 5
	synctest.Test(t, func(t *testing.T) {
		d := Migrating(nil)
		d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, doc)} })
		d.Set(ProcGetState, func([]byte) Reply { return Reply{Payload: U32(U32(nil, shutOff), 1)} })
		d.Set(procCompareCPU, func([]byte) Reply {
			return Reply{Code: incompatible, Message: "the CPU is incompatible with host CPU: Host CPU does not provide required features: svm"}
		})
		got, err := start(t, d).Needs(t.Context(), UUIDN(1))
		if err != nil || !strings.Contains(got.CPU, `policy="disable" name="svm"`) {
			t.Errorf("got %s, %v; want svm disabled", got.CPU, err)
		}
	})
}
