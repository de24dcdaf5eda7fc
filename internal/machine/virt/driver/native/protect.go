//go:build libvirt_native

package native

import (
	"errors"
	"io"
	"os"

	"ftagent/internal/base/extent"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

// This file implements the native driver's calls that only mirrored guests and COLO pairs need.

func (l *nativeLink) QEMUDomainMonitorCommand(dom libvirt.Domain, command string, flags uint32) (answer string, err error) {
	err = l.domain(dom, func(d *lib.Domain) (err error) {
		answer, err = d.QemuMonitorCommand(command, lib.DomainQemuMonitorCommandFlags(flags))
		return err
	})
	return answer, err
}

func (l *nativeLink) CommandWithFile(dom libvirt.Domain, command string, file *os.File) (answer string, err error) {
	raw, err := file.SyscallConn()
	if err != nil {
		return "", err
	}
	closed := raw.Control(func(uintptr) { // keeps the file open, even if the caller stops waiting
		err = l.domain(dom, func(d *lib.Domain) (err error) {
			answer, _, err = d.QemuMonitorCommandWithFiles(command, []os.File{*file}, 0)
			return err
		})
	})
	return answer, errors.Join(closed, err)
}

func (l *nativeLink) QEMUDomainAgentCommand(dom libvirt.Domain, command string, timeout int32, flags uint32) (answer libvirt.OptString, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		text, err := d.QemuAgentCommand(command, lib.DomainQemuAgentCommandTimeout(timeout), flags)
		answer = libvirt.OptString{text}
		return err
	})
	return answer, err
}

// WatchQEMU subscribes to a guest's QEMU events, which libvirt's event loop delivers. The returned function only waits until
// the link is closed.
func (l *nativeLink) WatchQEMU(dom libvirt.Domain, notify func(qmp.Event)) (func(), error) {
	err := l.domain(dom, func(d *lib.Domain) error {
		lv, err := l.enter()
		if err != nil {
			return err
		}
		defer l.leave()
		watch, err := lv.DomainQemuMonitorEventRegister(d, ".*", func(_ *lib.Connect, _ *lib.Domain, e *lib.DomainQemuMonitorEvent) {
			notify(qmp.Event{Event: e.Event, At: driver.EventTime(e.Seconds, int64(e.Micros)), Data: []byte(e.Details)})
		}, lib.CONNECT_DOMAIN_QEMU_MONITOR_EVENT_REGISTER_REGEX)
		if err == nil {
			l.mu.Lock()
			l.qemuWatches = append(l.qemuWatches, watch)
			l.mu.Unlock()
		}
		return err
	})
	return func() { <-l.over() }, err
}

// over returns a channel that is closed when the link is closed.
func (l *nativeLink) over() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.ended = make(chan struct{})
		if l.closed {
			close(l.ended)
		}
	}
	return l.ended
}

func (l *nativeLink) DomainDefineXMLFlags(doc string, flags libvirt.DomainDefineFlags) (libvirt.Domain, error) {
	return l.newDomain(func(lv *lib.Connect) (*lib.Domain, error) {
		return lv.DomainDefineXMLFlags(doc, lib.DomainDefineFlags(flags))
	})
}

func (l *nativeLink) DomainCreateXML(doc string, flags libvirt.DomainCreateFlags) (libvirt.Domain, error) {
	return l.newDomain(func(lv *lib.Connect) (*lib.Domain, error) {
		return lv.DomainCreateXML(doc, lib.DomainCreateFlags(flags))
	})
}

// newDomain makes a call that returns a domain.
func (l *nativeLink) newDomain(call func(*lib.Connect) (*lib.Domain, error)) (dom libvirt.Domain, err error) {
	err = l.do(func(lv *lib.Connect) error {
		d, err := call(lv)
		if err != nil {
			return err
		}
		defer func() { _ = d.Free() }() // only frees memory
		dom, err = value(d)
		return err
	})
	return dom, err
}

func (l *nativeLink) DomainCreateWithFlags(dom libvirt.Domain, flags uint32) (libvirt.Domain, error) {
	return dom, l.domain(dom, func(d *lib.Domain) error { return d.CreateWithFlags(lib.DomainCreateFlags(flags)) })
}

func (l *nativeLink) DomainSuspend(dom libvirt.Domain) error {
	return l.domain(dom, (*lib.Domain).Suspend)
}

func (l *nativeLink) DomainResume(dom libvirt.Domain) error {
	return l.domain(dom, (*lib.Domain).Resume)
}

func (l *nativeLink) DomainShutdown(dom libvirt.Domain) error {
	return l.domain(dom, (*lib.Domain).Shutdown)
}

func (l *nativeLink) DomainReboot(dom libvirt.Domain, flags libvirt.DomainRebootFlagValues) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.Reboot(lib.DomainRebootFlagValues(flags)) })
}

func (l *nativeLink) DomainInterfaceAddresses(dom libvirt.Domain, source, _ uint32) (all []libvirt.DomainInterface, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		found, err := d.ListAllInterfaceAddresses(lib.DomainInterfaceAddressesSource(source))
		for _, nic := range found {
			converted := libvirt.DomainInterface{Name: nic.Name, Hwaddr: libvirt.OptString{nic.Hwaddr}}
			for _, a := range nic.Addrs {
				converted.Addrs = append(converted.Addrs, libvirt.DomainIPAddr{Type: int32(a.Type), Addr: a.Addr, Prefix: uint32(a.Prefix)})
			}
			all = append(all, converted)
		}
		return err
	})
	return all, err
}

func (l *nativeLink) DomainDestroyFlags(dom libvirt.Domain, flags libvirt.DomainDestroyFlagsValues) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.DestroyFlags(lib.DomainDestroyFlags(flags)) })
}

func (l *nativeLink) DomainRename(dom libvirt.Domain, name libvirt.OptString, flags uint32) (int32, error) {
	return 0, l.domain(dom, func(d *lib.Domain) error { return d.Rename(name[0], flags) })
}

func (l *nativeLink) DomainUndefineFlags(dom libvirt.Domain, flags libvirt.DomainUndefineFlagsValues) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.UndefineFlags(lib.DomainUndefineFlagsValues(flags)) })
}

func (l *nativeLink) DomainSnapshotCreateXML(dom libvirt.Domain, doc string, flags uint32) (libvirt.DomainSnapshot, error) {
	return libvirt.DomainSnapshot{Dom: dom}, l.domain(dom, func(d *lib.Domain) error {
		s, err := d.CreateSnapshotXML(doc, lib.DomainSnapshotCreateFlags(flags))
		if err == nil {
			_ = s.Free() // only frees memory
		}
		return err
	})
}

func (l *nativeLink) DomainAttachDeviceFlags(dom libvirt.Domain, device string, flags uint32) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.AttachDeviceFlags(device, lib.DomainDeviceModifyFlags(flags)) })
}

func (l *nativeLink) DomainUpdateDeviceFlags(dom libvirt.Domain, device string, flags libvirt.DomainDeviceModifyFlags) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.UpdateDeviceFlags(device, lib.DomainDeviceModifyFlags(flags)) })
}

func (l *nativeLink) StoragePoolLookupByTargetPath(path string) (p libvirt.StoragePool, err error) {
	err = l.do(func(lv *lib.Connect) error {
		h, err := lv.LookupStoragePoolByTargetPath(path)
		if err == nil {
			p, err = poolValue(h)
		}
		return err
	})
	return p, err
}

func (l *nativeLink) StoragePoolRefresh(p libvirt.StoragePool, flags uint32) error {
	return l.pool(p, func(h *lib.StoragePool) error { return h.Refresh(flags) })
}

// volume looks up the handle of a pool's volume, passes it to a call, and frees it.
func (l *nativeLink) volume(v libvirt.StorageVol, call func(*lib.StorageVol) error) error {
	return l.do(func(lv *lib.Connect) error {
		h, err := lv.LookupStorageVolByKey(v.Key)
		if err != nil {
			return err
		}
		defer func() { _ = h.Free() }() // only frees memory
		return call(h)
	})
}

func poolValue(h *lib.StoragePool) (p libvirt.StoragePool, err error) {
	defer func() { _ = h.Free() }() // only frees memory
	uuid, err := h.GetUUID()
	copy(p.UUID[:], uuid)
	return p, err
}

func volumeValue(h *lib.StorageVol) (v libvirt.StorageVol, err error) {
	defer func() { _ = h.Free() }() // only frees memory
	if v.Name, err = h.GetName(); err != nil {
		return v, err
	}
	v.Key, err = h.GetKey()
	return v, err
}

func (l *nativeLink) StorageVolLookupByName(p libvirt.StoragePool, name string) (v libvirt.StorageVol, err error) {
	err = l.pool(p, func(pool *lib.StoragePool) error {
		h, err := pool.LookupStorageVolByName(name)
		if err == nil {
			v, err = volumeValue(h)
		}
		return err
	})
	return v, err
}

func (l *nativeLink) StorageVolCreateXML(p libvirt.StoragePool, doc string, flags libvirt.StorageVolCreateFlags) (v libvirt.StorageVol, err error) {
	err = l.pool(p, func(pool *lib.StoragePool) error {
		h, err := pool.StorageVolCreateXML(doc, lib.StorageVolCreateFlags(flags))
		if err == nil {
			v, err = volumeValue(h)
		}
		return err
	})
	return v, err
}

func (l *nativeLink) StorageVolDelete(v libvirt.StorageVol, flags libvirt.StorageVolDeleteFlags) error {
	return l.volume(v, func(h *lib.StorageVol) error { return h.Delete(lib.StorageVolDeleteFlags(flags)) })
}

func (l *nativeLink) StoragePoolCreateXML(doc string, flags libvirt.StoragePoolCreateFlags) (p libvirt.StoragePool, err error) {
	err = l.do(func(lv *lib.Connect) error {
		h, err := lv.StoragePoolCreateXML(doc, lib.StoragePoolCreateFlags(flags))
		if err == nil {
			p, err = poolValue(h)
		}
		return err
	})
	return p, err
}

func (l *nativeLink) StoragePoolDestroy(p libvirt.StoragePool) error {
	return l.pool(p, (*lib.StoragePool).Destroy)
}

func (l *nativeLink) StorageVolDownload(v libvirt.StorageVol, to io.Writer, offset, length uint64, flags libvirt.StorageVolDownloadFlags) error {
	return l.stream(v, func(h *lib.StorageVol, s *lib.Stream) error {
		if err := h.Download(s, offset, length, lib.StorageVolDownloadFlags(flags)); err != nil {
			return err
		}
		return s.RecvAll(func(_ *lib.Stream, p []byte) (int, error) { return to.Write(p) })
	})
}

func (l *nativeLink) DownloadSparse(v libvirt.StorageVol, part extent.Extent, search *driver.HoleSearch) error {
	return l.stream(v, func(h *lib.StorageVol, s *lib.Stream) error {
		if err := h.Download(s, part.Offset, part.Length, lib.STORAGE_VOL_DOWNLOAD_SPARSE_STREAM); err != nil {
			return err
		}
		data := func(_ *lib.Stream, p []byte) (int, error) { search.PassData(uint64(len(p))); return len(p), nil }
		hole := func(_ *lib.Stream, bytes int64) error { search.PassHole(uint64(bytes)); return nil }
		return s.SparseRecvAll(data, hole)
	})
}

func (l *nativeLink) StorageVolUpload(v libvirt.StorageVol, from io.Reader, offset, length uint64, flags libvirt.StorageVolUploadFlags) error {
	return l.stream(v, func(h *lib.StorageVol, s *lib.Stream) error {
		if err := h.Upload(s, offset, length, lib.StorageVolUploadFlags(flags)); err != nil {
			return err
		}
		return s.SendAll(func(_ *lib.Stream, n int) ([]byte, error) {
			p := make([]byte, n)
			n, err := from.Read(p)
			if errors.Is(err, io.EOF) {
				err = nil // an empty answer is the end
			}
			return p[:n], err
		})
	})
}

// stream copies the content of a volume.
func (l *nativeLink) stream(v libvirt.StorageVol, run func(*lib.StorageVol, *lib.Stream) error) error {
	return l.volume(v, func(h *lib.StorageVol) error {
		lv, err := l.enter()
		if err != nil {
			return err
		}
		defer l.leave()
		s, err := lv.NewStream(0)
		if err != nil {
			return err
		}
		defer func() { _ = s.Free() }() // only frees memory
		if err := run(h, s); err != nil {
			return errors.Join(err, s.Abort())
		}
		return s.Finish()
	})
}
