//go:build libvirt_native

package native

import (
	"errors"
	"testing"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"
	lib "libvirt.org/go/libvirt"
)

// Hanging task connections take their own slots, not those of the main connection, and a slot is free again when libvirt has
// released the connection.
func TestNativeSlots(t *testing.T) {
	d, err := New(driver.Options{URI: "test:///default"})
	if err != nil {
		t.Fatal(err)
	}
	n := d.(*native)
	open := func(purpose driver.Purpose) (driver.Link, error) {
		l, _, err := n.Dial(t.Context(), purpose, nil)
		if err != nil {
			return nil, err
		}
		return l, l.Connect("")
	}
	for range 2 * otherLinks {
		l, err := open(driver.ForTask)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		n.others <- struct{}{} // blocks until the task connection's slot is free, if all are taken
		<-n.others
	}
	for range otherLinks {
		n.others <- struct{}{}
	}
	if _, err := open(driver.ForTask); !errors.Is(err, driver.ErrNoAnswer) {
		t.Errorf("no slot is free: %v", err)
	}
	l, err := open(driver.ForMain)
	if err != nil {
		t.Fatalf("the main connection: %v", err)
	}
	defer l.Close()
	if _, err := l.ConnectGetLibVersion(); err != nil {
		t.Errorf("the main connection: %v", err)
	}
}

// libvirt frees memory that a call still uses. So a link that is closed during a call ends after the call, once.
func TestNativeLinkEndsAfterItsLastCall(t *testing.T) {
	freed := make(chan struct{}, 10)
	l := &nativeLink{uri: "test:///default", free: func() { freed <- struct{}{} }}
	if err := l.Connect(""); err != nil {
		t.Fatal(err)
	}
	err := l.do(func(lv *lib.Connect) error {
		l.Close()
		for range 1000 { // libvirt would have time to free it
			if _, err := lv.GetCapabilities(); err != nil {
				return err
			}
		}
		if len(freed) > 0 {
			t.Error("it has ended within a call")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	<-freed
	if _, err := l.ConnectGetLibVersion(); err == nil {
		t.Error("a call on a closed link")
	}
}

// The parameters of a migration reach libvirt unchanged: names, types, and repeated names.
func TestNativeParams(t *testing.T) {
	want := driver.Params{
		driver.TextParam(libvirt.MigrateParamMigrateDisks, "vda"),
		driver.TextParam(libvirt.MigrateParamMigrateDisks, "vdb"),
		driver.NumberParam(libvirt.MigrateParamBandwidth, 100),
		{Field: libvirt.MigrateParamParallelConnections, Value: *libvirt.NewTypedParamValueInt(4)},
		{Field: "u", Value: *libvirt.NewTypedParamValueUint(5)},
		{Field: "l", Value: *libvirt.NewTypedParamValueLlong(-6)},
		{Field: "d", Value: *libvirt.NewTypedParamValueDouble(0.5)},
		{Field: "b", Value: *libvirt.NewTypedParamValueBoolean(1)},
	}
	ps, n, err := pack(want)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, driver.Params(unpack(ps, n))); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if _, _, err := pack(driver.Params{{Field: "x"}}); err == nil {
		t.Error("a parameter without a value is taken")
	}
}
