package virt

import (
	"strings"
	"testing"
	"testing/synctest"

	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/domainxml"
)

func TestATrialThatCannotOpenItsDiskHasNotPassed(t *testing.T) {
	const procCreateXML, procIsActive, procDestroyFlags, internalError = 10, 150, 234, 1
	for source, wantErr := range map[string]bool{`type='block'><source dev='/dev/vg/web'/>`: false, `type='file'><source file='/images/web'/>`: true} {
		synctest.Test(t, func(t *testing.T) {
			d := Migrating(nil)
			d.Set(procIsActive, func([]byte) Reply { return Reply{Payload: U32(nil, 0)} })
			d.Set(procDestroyFlags, func([]byte) Reply { return Reply{} })
			d.Set(procCreateXML, func(args []byte) Reply {
				if strings.Contains(string(args), `relabel="no"`) {
					return Reply{Code: internalError, Message: "Could not open it: Permission denied"}
				}
				return Reply{Payload: Dom(nil, "trial", 1, 7)}
			})
			replica, err := domainxml.Read(`<domain type='kvm'><os><type>hvm</type></os><seclabel model='dac'><label>+1:+1</label></seclabel>` +
				`<devices><disk ` + source + `<target dev='vda'/></disk></devices></domain>`)
			if err != nil {
				t.Fatal(err)
			}
			c := start(t, d)
			for range 2 { // the second result is remembered
				if why, err := c.tryIfDue(t.Context(), replica, replica.Devices.Disks[0]); why != "" || (err != nil) != wantErr {
					t.Errorf("%s: got %q, %v; want an error: %v", source, why, err, wantErr)
				}
			}
		})
	}
}
