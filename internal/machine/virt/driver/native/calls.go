//go:build libvirt_native

package native

import (
	"fmt"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

// This file implements driver.Calls with package libvirt.org/go/libvirt, and converts to go-libvirt's types. Each call
// looks its domain up by UUID, because a libvirt handle would keep the connection open until it is freed.

func (l *nativeLink) ConnectGetLibVersion() (v uint64, err error) {
	err = l.do(func(lv *lib.Connect) error {
		n, err := lv.GetLibVersion()
		v = uint64(n)
		return err
	})
	return v, err
}

func (l *nativeLink) ConnectGetVersion() (v uint64, err error) {
	err = l.do(func(lv *lib.Connect) error {
		n, err := lv.GetVersion()
		v = uint64(n)
		return err
	})
	return v, err
}

func (l *nativeLink) ConnectGetCapabilities() (doc string, err error) {
	err = l.do(func(lv *lib.Connect) (err error) {
		doc, err = lv.GetCapabilities()
		return err
	})
	return doc, err
}

func (l *nativeLink) NodeGetInfo() (model [32]int8, memory uint64, cpus, mhz, nodes, sockets, cores, threads int32, err error) {
	err = l.do(func(lv *lib.Connect) error {
		i, err := lv.GetNodeInfo()
		if err != nil {
			return err
		}
		for j := range min(len(i.Model), len(model)) {
			model[j] = int8(i.Model[j])
		}
		memory = i.Memory
		cpus = int32(i.Cpus)
		mhz = int32(i.MHz)
		nodes = int32(i.Nodes)
		sockets = int32(i.Sockets)
		cores = int32(i.Cores)
		threads = int32(i.Threads)
		return nil
	})
	return model, memory, cpus, mhz, nodes, sockets, cores, threads, err
}

// NodeGetMemoryStats returns all statistics, whatever count says.
func (l *nativeLink) NodeGetMemoryStats(_, cell int32, flags uint32) (stats []libvirt.NodeGetMemoryStats, n int32, err error) {
	err = l.do(func(lv *lib.Connect) error {
		s, err := lv.GetMemoryStats(int(cell), flags)
		if err == nil && s.TotalSet {
			stats = append(stats, libvirt.NodeGetMemoryStats{Field: "total", Value: s.Total})
		}
		if err == nil && s.FreeSet {
			stats = append(stats, libvirt.NodeGetMemoryStats{Field: "free", Value: s.Free})
		}
		return err
	})
	return stats, int32(len(stats)), err
}

func (l *nativeLink) NodeGetFreePages(sizes []uint32, firstCell int32, cells, flags uint32) (counts []uint64, err error) {
	wide := make([]uint64, len(sizes))
	for i, s := range sizes {
		wide[i] = uint64(s)
	}
	err = l.do(func(lv *lib.Connect) (err error) {
		counts, err = lv.GetFreePages(wide, int(firstCell), uint(cells), flags)
		return err
	})
	return counts, err
}

// ConnectGetAllDomainStats returns the parts of VIR_DOMAIN_STATS_STATE and BLOCK that ftagent reads. doms may
// contain one domain.
func (l *nativeLink) ConnectGetAllDomainStats(doms []libvirt.Domain, stats, flags uint32) (records []libvirt.DomainStatsRecord, err error) {
	get := func(lv *lib.Connect, doms []*lib.Domain) error {
		all, err := lv.GetAllDomainStats(doms, lib.DomainStatsTypes(stats), lib.ConnectGetAllDomainStatsFlags(flags))
		for _, s := range all {
			dom, e := value(s.Domain)
			if e != nil {
				err = e
			}
			records = append(records, libvirt.DomainStatsRecord{Dom: dom, Params: statsParams(s)})
			_ = s.Domain.Free() // only frees memory
		}
		return err
	}
	if len(doms) == 1 {
		err = l.domain(doms[0], func(d *lib.Domain) error {
			lv, err := l.enter()
			if err != nil {
				return err
			}
			defer l.leave()
			return get(lv, []*lib.Domain{d})
		})
		return records, err
	}
	err = l.do(func(lv *lib.Connect) error { return get(lv, nil) })
	return records, err
}

func statsParams(s lib.DomainStats) (ps driver.Params) {
	if s.State != nil {
		ps = append(ps,
			driver.NumberParam(libvirt.DomainStatsStateState, uint64(s.State.State)),
			driver.NumberParam(libvirt.DomainStatsStateReason, uint64(s.State.Reason)))
	}
	if len(s.Block) > 0 {
		ps = append(ps, driver.NumberParam(libvirt.DomainStatsBlockCount, uint64(len(s.Block))))
	}
	for i, b := range s.Block {
		prefix := fmt.Sprintf("%s%d", libvirt.DomainStatsBlockPrefix, i)
		ps = append(ps,
			driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixRdReqs, b.RdReqs), driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixRdTimes, b.RdTimes),
			driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixWrReqs, b.WrReqs), driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixWrTimes, b.WrTimes),
			driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixFlReqs, b.FlReqs), driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixFlTimes, b.FlTimes),
			driver.TextParam(prefix+libvirt.DomainStatsBlockSuffixName, b.Name),
			driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixAllocation, b.Allocation),
			driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixPhysical, b.Physical),
			driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixCapacity, b.Capacity))
		if b.WrBytesSet {
			ps = append(ps, driver.NumberParam(prefix+libvirt.DomainStatsBlockSuffixWrBytes, b.WrBytes))
		}
	}
	return ps
}

// value converts a libvirt domain handle into go-libvirt's plain value, without a request to the daemon.
func value(d *lib.Domain) (libvirt.Domain, error) {
	v := libvirt.Domain{ID: -1}
	var err error
	if v.Name, err = d.GetName(); err != nil {
		return v, err
	}
	uuid, err := d.GetUUID()
	if err != nil {
		return v, err
	}
	copy(v.UUID[:], uuid)
	if id, err := d.GetID(); err == nil { // an error means that it is not active
		v.ID = int32(id)
	}
	return v, nil
}

func (l *nativeLink) DomainLookupByUUID(u libvirt.UUID) (dom libvirt.Domain, err error) {
	err = l.domain(libvirt.Domain{UUID: u}, func(d *lib.Domain) (err error) {
		dom, err = value(d)
		return err
	})
	return dom, err
}

// domain looks up a domain's handle, passes it to a call, and frees it.
func (l *nativeLink) domain(dom libvirt.Domain, call func(*lib.Domain) error) error {
	return l.do(func(lv *lib.Connect) error {
		d, err := lv.LookupDomainByUUID(dom.UUID[:])
		if err != nil {
			return err
		}
		defer func() { _ = d.Free() }() // only frees memory
		return call(d)
	})
}

func (l *nativeLink) DomainGetState(dom libvirt.Domain, _ uint32) (state, reason int32, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		s, r, err := d.GetState()
		state, reason = int32(s), int32(r)
		return err
	})
	return state, reason, err
}

func (l *nativeLink) DomainGetControlInfo(dom libvirt.Domain, _ uint32) (state, details uint32, since uint64, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		i, err := d.GetControlInfo(0)
		if err == nil {
			state = uint32(i.State)
			details = uint32(i.Details)
			since = i.StateTime
		}
		return err
	})
	return state, details, since, err
}

func (l *nativeLink) DomainBackupGetXMLDesc(dom libvirt.Domain, _ uint32) (doc string, err error) {
	err = l.domain(dom, func(d *lib.Domain) (err error) {
		doc, err = d.BackupGetXMLDesc(0)
		return err
	})
	return doc, err
}

func (l *nativeLink) DomainGetXMLDesc(dom libvirt.Domain, flags libvirt.DomainXMLFlags) (doc string, err error) {
	err = l.domain(dom, func(d *lib.Domain) (err error) {
		doc, err = d.GetXMLDesc(lib.DomainXMLFlags(flags))
		return err
	})
	return doc, err
}

func (l *nativeLink) DomainIsActive(dom libvirt.Domain) (int32, error) {
	return l.flag(dom, (*lib.Domain).IsActive)
}

func (l *nativeLink) DomainIsPersistent(dom libvirt.Domain) (int32, error) {
	return l.flag(dom, (*lib.Domain).IsPersistent)
}

func (l *nativeLink) flag(dom libvirt.Domain, ask func(*lib.Domain) (bool, error)) (v int32, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		yes, err := ask(d)
		if yes {
			v = 1
		}
		return err
	})
	return v, err
}

func (l *nativeLink) DomainGetMetadata(dom libvirt.Domain, typ int32, uri libvirt.OptString, flags libvirt.DomainModificationImpact) (metadata string, err error) {
	err = l.domain(dom, func(d *lib.Domain) (err error) {
		metadata, err = d.GetMetadata(lib.DomainMetadataType(typ), orEmpty(uri), lib.DomainModificationImpact(flags))
		return err
	})
	return metadata, err
}

func (l *nativeLink) DomainSetMetadata(dom libvirt.Domain, typ int32, metadata, key, uri libvirt.OptString, flags libvirt.DomainModificationImpact) error {
	return l.domain(dom, func(d *lib.Domain) error {
		return d.SetMetadata(lib.DomainMetadataType(typ), orEmpty(metadata), orEmpty(key), orEmpty(uri), lib.DomainModificationImpact(flags))
	})
}

// orEmpty returns an empty string for a missing one, as libvirt.org/go/libvirt expects.
func orEmpty(s libvirt.OptString) string {
	if len(s) == 0 {
		return ""
	}
	return s[0]
}

func (l *nativeLink) DomainAbortJob(dom libvirt.Domain) error {
	return l.domain(dom, (*lib.Domain).AbortJob)
}

func (l *nativeLink) DomainMigrateSetMaxDowntime(dom libvirt.Domain, milliseconds uint64, flags uint32) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.MigrateSetMaxDowntime(milliseconds, flags) })
}

func (l *nativeLink) ConnectListAllStoragePools(_ int32, flags libvirt.ConnectListAllStoragePoolsFlags) (pools []libvirt.StoragePool, n uint32, err error) {
	err = l.do(func(lv *lib.Connect) error {
		list, err := lv.ListAllStoragePools(lib.ConnectListAllStoragePoolsFlags(flags))
		for i := range list {
			var p libvirt.StoragePool
			var e error
			if p.Name, e = list[i].GetName(); e != nil {
				err = e
			}
			uuid, e := list[i].GetUUID()
			if e != nil {
				err = e
			}
			copy(p.UUID[:], uuid)
			pools = append(pools, p)
			_ = list[i].Free() // only frees memory
		}
		return err
	})
	return pools, uint32(len(pools)), err
}

func (l *nativeLink) StoragePoolGetInfo(p libvirt.StoragePool) (state uint8, capacity, allocation, available uint64, err error) {
	err = l.pool(p, func(p *lib.StoragePool) error {
		i, err := p.GetInfo()
		if err == nil {
			state = uint8(i.State)
			capacity = i.Capacity
			allocation = i.Allocation
			available = i.Available
		}
		return err
	})
	return state, capacity, allocation, available, err
}

func (l *nativeLink) StoragePoolGetXMLDesc(p libvirt.StoragePool, flags libvirt.StorageXMLFlags) (doc string, err error) {
	err = l.pool(p, func(p *lib.StoragePool) (err error) {
		doc, err = p.GetXMLDesc(lib.StorageXMLFlags(flags))
		return err
	})
	return doc, err
}

func (l *nativeLink) pool(p libvirt.StoragePool, call func(*lib.StoragePool) error) error {
	return l.do(func(lv *lib.Connect) error {
		h, err := lv.LookupStoragePoolByUUID(p.UUID[:])
		if err != nil {
			return err
		}
		defer func() { _ = h.Free() }() // only frees memory
		return call(h)
	})
}
