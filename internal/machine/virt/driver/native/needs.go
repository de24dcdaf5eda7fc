//go:build libvirt_native

package native

import (
	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

// This file implements the native driver's calls that tune a migration or report what a destination host offers.

func (l *nativeLink) DomainMigrateStartPostCopy(dom libvirt.Domain, flags uint32) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.MigrateStartPostCopy(flags) })
}

// DomainMigrateBegin3Params always fails with ErrNoSupport, because the call is not part of libvirt's public API.
func (*nativeLink) DomainMigrateBegin3Params(libvirt.Domain, []libvirt.TypedParam, uint32) ([]byte, string, error) {
	return nil, "", libvirt.Error{Code: uint32(libvirt.ErrNoSupport), Message: "virDomainMigrateBegin3Params"}
}

func (l *nativeLink) DomainGetAutostart(dom libvirt.Domain) (int32, error) {
	return l.flag(dom, (*lib.Domain).GetAutostart)
}

func (l *nativeLink) DomainSetAutostart(dom libvirt.Domain, on int32) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.SetAutostart(on != 0) })
}

func (l *nativeLink) DomainSnapshotNum(dom libvirt.Domain, flags uint32) (n int32, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		count, err := d.SnapshotNum(lib.DomainSnapshotListFlags(flags))
		n = int32(count)
		return err
	})
	return n, err
}

func (l *nativeLink) ConnectGetDomainCapabilities(emulator, arch, machine, virttype libvirt.OptString, flags libvirt.ConnectGetDomainCapabilitiesFlags) (doc string, err error) {
	err = l.do(func(lv *lib.Connect) (err error) {
		doc, err = lv.GetDomainCapabilities(orEmpty(emulator), orEmpty(arch), orEmpty(machine), orEmpty(virttype), lib.ConnectGetDomainCapabilitiesFlags(flags))
		return err
	})
	return doc, err
}

func (l *nativeLink) ConnectCompareHypervisorCPU(emulator, arch, machine, virttype libvirt.OptString, cpu string, flags uint32) (result int32, err error) {
	err = l.do(func(lv *lib.Connect) error {
		r, err := lv.CompareHypervisorCPU(orEmpty(emulator), orEmpty(arch), orEmpty(machine), orEmpty(virttype), cpu, lib.ConnectCompareCPUFlags(flags))
		result = int32(r)
		return err
	})
	return result, err
}

func (l *nativeLink) ConnectListAllNetworks(_ int32, flags libvirt.ConnectListAllNetworksFlags) (networks []libvirt.Network, n uint32, err error) {
	err = l.do(func(lv *lib.Connect) error {
		list, err := lv.ListAllNetworks(lib.ConnectListAllNetworksFlags(flags))
		for i := range list {
			name, e := list[i].GetName()
			if e != nil {
				err = e
			}
			networks = append(networks, libvirt.Network{Name: name})
			_ = list[i].Free() // only frees memory
		}
		return err
	})
	return networks, uint32(len(networks)), err
}

func (l *nativeLink) NwfilterLookupByName(name string) (found libvirt.Nwfilter, err error) {
	err = l.do(func(lv *lib.Connect) error {
		f, err := lv.LookupNWFilterByName(name)
		if err == nil {
			found.Name = name
			_ = f.Free() // only frees memory
		}
		return err
	})
	return found, err
}

func (l *nativeLink) SecretLookupByUUID(uuid libvirt.UUID) (libvirt.Secret, error) {
	return l.secret(func(lv *lib.Connect) (*lib.Secret, error) { return lv.LookupSecretByUUID(uuid[:]) })
}

func (l *nativeLink) SecretLookupByUsage(kind int32, usage string) (libvirt.Secret, error) {
	return l.secret(func(lv *lib.Connect) (*lib.Secret, error) {
		return lv.LookupSecretByUsage(lib.SecretUsageType(kind), usage)
	})
}

func (l *nativeLink) secret(lookUp func(*lib.Connect) (*lib.Secret, error)) (found libvirt.Secret, err error) {
	err = l.do(func(lv *lib.Connect) error {
		s, err := lookUp(lv)
		if err != nil {
			return err
		}
		uuid, err := s.GetUUID()
		copy(found.UUID[:], uuid)
		_ = s.Free() // only frees memory
		return err
	})
	return found, err
}

func (l *nativeLink) ConnectListAllDomains(_ int32, flags libvirt.ConnectListAllDomainsFlags) (doms []libvirt.Domain, n uint32, err error) {
	err = l.do(func(lv *lib.Connect) error {
		all, err := lv.ListAllDomains(lib.ConnectListAllDomainsFlags(flags))
		for i := range all {
			dom, e := value(&all[i])
			if e != nil {
				err = e
			}
			doms = append(doms, dom)
			_ = all[i].Free() // only frees memory
		}
		return err
	})
	return doms, uint32(len(doms)), err
}

func (l *nativeLink) ConnectBaselineHypervisorCPU(emulator, arch, machine, virttype libvirt.OptString, cpus []string, flags uint32) (cpu string, err error) {
	err = l.do(func(lv *lib.Connect) (err error) {
		cpu, err = lv.BaselineHypervisorCPU(orEmpty(emulator), orEmpty(arch), orEmpty(machine), orEmpty(virttype), cpus, lib.ConnectBaselineCPUFlags(flags))
		return err
	})
	return cpu, err
}
