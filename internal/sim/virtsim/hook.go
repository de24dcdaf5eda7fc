package virtsim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/consent"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/lease"
	"ftagent/internal/sim/qemusim"
)

// This file does what packaging/libvirt/ftagent-hook does when libvirt starts or releases a guest, with the same files.

const (
	hookWaits     = 5 * time.Second
	hookPollEvery = 20 * time.Millisecond
)

// hook is ftagent's libvirt hook on one host.
type hook struct {
	files statefile.Memory // the directory that it shares with the agent

	mu       sync.Mutex
	data     statefile.Store      // the agent's data directory; nil until an agent has been set up
	wake     func()               // nil while no agent is running
	allowed  map[string]time.Time // when each allowance expires, by UUID; see AllowStart
	requests int
}

// ConnectHook makes the hook ask the agent that has the given data directory, and returns that agent's end of the channel.
func (h *Host) ConnectHook(data statefile.Store) *consent.Channel {
	k := &h.hook
	k.mu.Lock()
	defer k.mu.Unlock()
	k.data = data
	return &consent.Channel{Files: &k.files, Path: "in memory", Watch: func(ctx context.Context, changed func()) {
		k.setWake(changed)
		defer k.setWake(nil)
		changed()
		<-ctx.Done()
	}}
}

// AllowStart is ftagent allow-start: it lets a guest start once without the agent's consent.
func (h *Host) AllowStart(uuid string) {
	h.hook.mu.Lock()
	defer h.hook.mu.Unlock()
	h.hook.allowed[uuid] = time.Now().Add(consent.AllowanceLasts)
}

func (k *hook) setWake(wake func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.wake = wake
}

// loseMemory empties what a power failure empties.
func (k *hook) loseMemory() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.allowed)
	names, _ := k.files.Names()
	for _, name := range names {
		_ = k.files.Remove(name) // it cannot fail in memory
	}
}

// prepare implements qemusim.Host.Hook.
func (k *hook) prepare(ctx context.Context, def qemusim.Definition) (finished func(started bool), err error) {
	k.mu.Lock()
	data, agentRuns, allowed := k.data, k.wake != nil, time.Now().Before(k.allowed[def.UUID])
	k.mu.Unlock()
	nothing := func(bool) {}
	if data == nil {
		return nothing, nil
	}
	if _, err := data.Read(copystate.RewritingFile(def.UUID)); err == nil {
		return nil, errors.New("the hook refuses a guest during its rollback")
	}
	list, _ := data.Read("protected-guests")
	why := "listed"
	if def.Pair != nil && def.Pair.Mechanism.IsMirroredOrCOLO() {
		why = consent.HasMetadata
	} else if !slices.Contains(strings.Split(string(list), "\n"), def.UUID) {
		return nothing, nil
	}
	if _, err := k.files.Read(def.UUID + consent.TicketSuffix); err == nil && agentRuns {
		return nothing, nil
	}
	if def.Waits && def.Pair != nil && def.Pair.Role == ft.RoleSecondary {
		return nothing, nil
	}
	k.mu.Lock()
	delete(k.allowed, def.UUID)
	k.requests++
	id := fmt.Sprintf("%s.%d", def.UUID, k.requests)
	k.mu.Unlock()
	if allowed {
		return nothing, data.Write(copystate.StartMarker(def.UUID), []byte("allowed\n"))
	}
	return k.ask(ctx, id, def.Name+"\n"+why+"\n")
}

// release implements qemusim.Host.Released.
func (k *hook) release(uuid string) {
	k.mu.Lock()
	data := k.data
	k.mu.Unlock()
	if data != nil {
		_ = data.Overwrite(lease.RunRecord(uuid), nil) // most guests have no record
	}
}

// ask writes a request, and waits for the agent's answer.
func (k *hook) ask(ctx context.Context, id, request string) (finished func(started bool), err error) {
	write := func(content string) {
		_ = k.files.Write(id+consent.RequestSuffix, []byte(content)) // it cannot fail in memory
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.wake != nil {
			k.wake()
		}
	}
	finished = func(started bool) {
		outcome := consent.Failed
		if started {
			outcome = consent.Started
		}
		if _, err := k.files.Read(id + consent.RequestSuffix); err == nil { // a power failure removes it
			write(request + outcome + "\n")
		}
	}
	write(request)
	ctx, cancel := clock.WithTimeout(ctx, hookWaits)
	defer cancel()
	answer := "the agent does not answer. Start it, or run ftagent allow-start"
	for clock.Sleep(ctx, hookPollEvery) == nil {
		if line, err := k.files.Read(id + consent.AnswerSuffix); err == nil {
			answer = strings.TrimSpace(string(line))
			break
		}
	}
	if answer == consent.Yes {
		return finished, nil
	}
	finished(false)
	return nil, errors.New("the hook refuses the start: " + answer)
}
