package qemusim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
)

// This file simulates media on file servers.

// These prefixes precede the path of a medium in a further key of Host.Files.
const (
	stalledPrefix  = "stalled:"  // its file server does not answer
	uncachedPrefix = "uncached:" // each look-up reaches its file server
)

// FileServer is the directory at which every host has mounted a file server.
const FileServer = "/nas/"

// OnFileServers returns those of the media that are in a drive and on a file server.
func (*Host) OnFileServers(_ context.Context, media []ft.Medium) []ft.Medium {
	return slices.DeleteFunc(slices.Clone(media), func(m ft.Medium) bool {
		isRemote := m.Network || strings.HasPrefix(m.Path, FileServer)
		return !m.Drive || !isRemote
	})
}

// Eject empties a drive of a process. If the medium's file server does not answer, neither does libvirt.
func (h *Host) Eject(ctx context.Context, uuid, drive string) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if err := h.call("eject"); err != nil {
			return err
		}
		if d.QEMU == nil {
			return errors.New("domain is not running")
		}
		i := slices.IndexFunc(d.Live.Media, func(m ft.Medium) bool { return m.Drive && m.Target == drive })
		if i < 0 {
			return fmt.Errorf("the guest has no drive %s", drive)
		}
		if h.checkMedia(d.Live.Media[i]) != nil {
			return errMonitor
		}
		d.Live.Media = slices.Clone(d.Live.Media)
		d.Live.Media[i] = ft.Medium{Target: drive, Drive: true}
		h.changed()
		return nil
	})
}

// MountUncached puts a medium on a mount without a cache of attributes, for this host. The world must be locked.
func (h *Host) MountUncached(file string) { h.Files[uncachedPrefix+file] = "" }

// StallMedium stops the file server of a medium, for this host. The function that it returns starts the server again. The world
// must be locked for both.
func (h *Host) StallMedium(file string) (resume func()) {
	h.Files[stalledPrefix+file] = ""
	return func() { delete(h.Files, stalledPrefix+file) }
}

// checkMedia returns an error if the file server of one of the media does not answer.
func (h *Host) checkMedia(media ...ft.Medium) error {
	i := slices.IndexFunc(media, func(m ft.Medium) bool { _, isStalled := h.Files[stalledPrefix+m.Path]; return isStalled })
	if i < 0 {
		return nil
	}
	return &qmp.StalledMediumError{Path: media[i].Path, Host: string(h.Name)}
}

// CheckMedium returns an error if the file server of a medium does not answer.
func (h *Host) CheckMedium(ctx context.Context, file string) (stalled error) {
	if err := h.files(ctx, func() { stalled = h.checkMedia(ft.Medium{Path: file}) }); err != nil {
		return err
	}
	return stalled
}

// checkOpenMedia returns an error if a command would make the process wait for a file server.
func (q *QEMU) checkOpenMedia(command string) error {
	looksUpImages := command == "query-block" || command == "query-named-block-nodes"
	if !looksUpImages || q.host == nil || q.ended() {
		return nil
	}
	return q.host.checkMedia(q.host.domains[q.uuid].Live.Media...)
}

// checkCached returns an error if a look-up of one of the process's media would reach a file server.
func (q *QEMU) checkCached() error {
	if q.host == nil || q.ended() {
		return nil
	}
	for _, m := range q.host.domains[q.uuid].Live.Media {
		if _, isUncached := q.host.Files[uncachedPrefix+m.Path]; isUncached {
			return &qmp.UncachedMediumError{Drive: m.Target}
		}
	}
	return nil
}

// QMP runs a monitor command. Like the agent's libvirt client, it withholds a query that would wait for a file server, and a periodic
// one that would reach such a server.
func (s *Session) QMP(ctx context.Context, command string, args, reply any) error {
	if qmp.LooksUpEveryImage(command) {
		s.w.mu.Lock()
		err := s.checkOpenMedia(command)
		if err == nil && qmp.IsPeriodic(ctx) {
			err = s.checkCached()
		}
		s.w.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return s.QEMU.QMP(ctx, command, args, reply)
}
