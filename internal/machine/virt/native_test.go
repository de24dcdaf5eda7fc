//go:build libvirt_native

package virt

import (
	"testing"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/driver/native"

	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

// libvirt's test driver runs in this process: no daemon is needed.
func TestConformNativeWithoutDaemon(t *testing.T) {
	conform(t, place{
		o:    Options{Driver: daemon.DriverNative, uri: testURI},
		mock: true,
		hand: newNativeHand,
	})
}

// nativeHand is a link of the native driver, with the calls that only tests make.
type nativeHand struct{ driver.Link }

func (h nativeHand) DomainCreate(d libvirt.Domain) error {
	_, err := h.DomainCreateWithFlags(d, 0)
	return err
}

func (h nativeHand) DomainDestroy(d libvirt.Domain) error  { return h.DomainDestroyFlags(d, 0) }
func (h nativeHand) DomainUndefine(d libvirt.Domain) error { return h.DomainUndefineFlags(d, 0) }

func (nativeHand) DomainSnapshotCreateXML(d libvirt.Domain, xml string, _ uint32) (s libvirt.DomainSnapshot, err error) {
	s.Dom = d
	err = onTestDomain(d, func(d *lib.Domain) error {
		made, err := d.CreateSnapshotXML(xml, 0)
		if err != nil {
			return err
		}
		defer made.Free()
		s.Name, err = made.GetName()
		return err
	})
	return s, err
}

func (nativeHand) DomainSnapshotDelete(s libvirt.DomainSnapshot, _ libvirt.DomainSnapshotDeleteFlags) error {
	return onTestDomain(s.Dom, func(d *lib.Domain) error {
		found, err := d.SnapshotLookupByName(s.Name, 0)
		if err != nil {
			return err
		}
		defer found.Free()
		return found.Delete(0)
	})
}

func newNativeHand(t testing.TB) hand {
	d, err := native.New(driver.Options{URI: testURI})
	if err != nil {
		t.Fatal(err)
	}
	l, _, err := d.Dial(t.Context(), driver.ForTask, nil)
	if err == nil {
		err = l.Connect(testURI)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return nativeHand{l}
}

// testURI selects libvirt's test driver, whose guests all connections of a process share.
const testURI = "test:///default"

// onTestDomain calls work with a guest of libvirt's test driver.
func onTestDomain(dom libvirt.Domain, work func(*lib.Domain) error) error {
	lv, err := lib.NewConnect(testURI)
	if err != nil {
		return err
	}
	defer lv.Close()
	d, err := lv.LookupDomainByUUID(dom.UUID[:])
	if err != nil {
		return err
	}
	defer d.Free()
	return work(d)
}
