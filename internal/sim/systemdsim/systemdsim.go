// Package systemdsim simulates what an agent can observe of systemd while its host shuts down.
package systemdsim

import (
	"context"
	"slices"
	"sync"
	"time"
)

// System is the systemd of one host. It implements agent.Systemd. The zero value is a host that is running normally.
type System struct {
	mu         sync.Mutex
	isStopping bool
	failure    error
	// listed has the UUIDs that libvirt-guests wrote to its list at listedAt.
	listed   []string
	listedAt time.Time
}

// BeginShutdown does what systemctl reboot does before it stops any unit.
func (s *System) BeginShutdown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isStopping = true
}

// CancelShutdown does what systemctl cancel does. The list of libvirt-guests stays.
func (s *System) CancelShutdown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isStopping = false
}

// StopLibvirtGuests does the first thing that libvirt-guests.service does when it stops, which is to list the active guests.
func (s *System) StopLibvirtGuests(uuids ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listed, s.listedAt = slices.Clone(uuids), time.Now()
}

// FailQueries makes IsStopping return err, as when D-Bus is down. A nil error ends the failure.
func (s *System) FailQueries(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = err
}

// Boot returns the system to the state after a boot.
func (s *System) Boot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isStopping = false
	s.failure = nil
	s.listed = nil
}

// IsStopping implements agent.Systemd.
func (s *System) IsStopping(ctx context.Context) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		return false, s.failure
	}
	return s.isStopping, ctx.Err()
}

// GuestsToShutDown implements agent.Systemd.
func (s *System) GuestsToShutDown(since time.Time) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listedAt.Before(since) {
		return nil
	}
	return slices.Clone(s.listed)
}
